"""The credentials of push subscriptions, and what a recovery restores."""

import contextlib
import json
import secrets
import shutil
import threading

from receivers import Provider, Receiver, Reply
from standardwebhooks.webhooks import Webhook
from testbed import Testbed

from runner.programs import LIMIT_SECONDS, eventually

KEY = "key-that-nobody-may-see"
IN_URL = "token-that-nobody-may-see"


def send(bed, number):
    assert bed.post("/v1/topics/t/records", {"key": "k", "value": number}).status == 200


def files_with(folder, text):
    return [file for file in folder.rglob("*") if file.is_file() and text.encode() in file.read_bytes()]


def test_headers_are_sent_and_shown_nowhere():
    def quote(call):
        return Reply(403, f"wrong: {call.path} {call.headers['x-api-key']}".encode())

    with Testbed(3, is_secured=True) as bed, Receiver(quote) as receiver:
        bed.create("t")
        url = f"{receiver.url}/?code={IN_URL}"
        secret = bed.push("p", "t", url, "--header", "@-", stdin=f"\ufeffX-Api-Key: {KEY}\r\n")
        bed.klamm("produce", "t", stdin="1\n")
        status = bed.wait_for_push("p", lambda status: "wrong" in (status["reason"] or ""))
        assert "nobody" not in json.dumps(status) and status["credentials"] == ["x-api-key"]

        elsewhere = bed.cluster.try_klamm("push", "create", "p", "--topic", "t", "--to", receiver.url, "--replace")
        assert "another destination" in elsewhere.stderr
        bed.push("p", "t", status["options"]["to"], "--replace", "--format", "json")
        receiver.respond = lambda call: Reply(200 if call.body.startswith(b"[") else 500)
        call = receiver.wait_for(1)[0]
        assert (call.path, call.headers["x-api-key"]) == (f"/?code={IN_URL}", KEY)
        bed.cluster.kill()
        assert [files_with(bed.directory, text) for text in [KEY, IN_URL, secret]] == [[]] * 3


def check_oauth(place, refusal=401):
    def respond(call):
        return Reply(200 if call.headers["authorization"].removeprefix("Bearer ") in provider.tokens else refusal)

    with Testbed() as bed, Provider(place) as provider, Receiver(respond) as receiver:
        bed.create("t")
        client = ["--oauth-token-url", provider.url, "--oauth-client-id", "klamm", "--oauth-scope", "read write"]
        bed.push("p", "t", receiver.url, *client, "--oauth-client-secret", "wrong")
        bed.klamm("produce", "t", stdin="1\n" * 100)
        bed.wait_for_push("p", lambda status: status["state"] == "failing" and "invalid_client" in status["reason"])
        assert receiver.calls == []
        bed.push("p", "t", receiver.url, *client, "--oauth-client-secret", Provider.SECRET, "--replace")
        for count in [100, 200]:
            receiver.wait_for(count)
            assert len(provider.tokens) == 1
            # It is revoked.
            provider.tokens.clear()
            bed.klamm("produce", "t", stdin="1\n" * 100)


def test_tokens_come_from_a_provider_that_wants_the_secret_in_a_header():
    check_oauth("header")


def test_tokens_come_from_a_provider_that_wants_the_secret_in_the_body():
    check_oauth("body")


def test_tokens_come_from_a_provider_that_does_not_decode_the_header():
    check_oauth("unencoded")


def test_a_token_that_gets_403_is_renewed():
    check_oauth("header", refusal=403)


def test_a_record_that_gets_403_leaves_the_token_to_the_others():
    def issue(_call):
        return Reply(429) if provider.taken else Reply(200, b'{"access_token":"abc","expires_in":3600}')

    def respond(call):
        return Reply(403 if call.body == b"1" else 200)

    with Testbed() as bed, Receiver(issue) as provider, Receiver(respond) as receiver:
        bed.create("t")
        client = ["--oauth-token-url", provider.url, "--oauth-client-id", "klamm", "--oauth-client-secret", KEY]
        bed.push("p", "t", receiver.url, *client)
        send(bed, 1)
        eventually("a renewal has failed", lambda: len(provider.calls) > 1)
        assert bed.post("/v1/topics/t/records", {"key": "other", "value": 2}).status == 200
        assert receiver.wait_for(1)[0].body == b"2"


def test_no_call_waits_for_the_renewal_of_a_token_that_is_still_valid():
    released = threading.Event()

    def issue(_call):
        if provider.taken:
            released.wait(LIMIT_SECONDS)
        return Reply(200, b'{"access_token":"abc","expires_in":30}')

    def deliver_until_renewal():
        count = len(receiver.taken)
        send(bed, count)
        receiver.wait_for(count + 1)
        return len(provider.calls) > 1

    with Testbed() as bed, Receiver(issue) as provider, Receiver() as receiver:
        bed.callback(released.set)
        bed.create("t")
        client = ["--oauth-token-url", provider.url, "--oauth-client-id", "klamm", "--oauth-client-secret", KEY]
        bed.push("p", "t", receiver.url, *client)
        eventually("the token is being renewed", deliver_until_renewal)
        assert len(provider.taken) == 1


def deliver_and_lose_the_disk(bed, receiver, new_cluster_secret):
    """Returns the signing secret, and the report of the recovery."""
    (broker,) = bed.brokers
    bed.create("t")
    secret = bed.push("p", "t", f"{receiver.url}/?code={IN_URL}", "--header", f"X-Api-Key: {KEY}")
    send(bed, 1)
    receiver.wait_for(1)
    bed.cluster.wait_until_archived("t", 1)
    bed.cluster.stop()
    shutil.rmtree(broker.directory / "data")
    assert [files_with(bed.directory, text) for text in [KEY, IN_URL, secret]] == [[]] * 3
    broker.settings["klamm.cluster.secret"] = new_cluster_secret
    broker.start()
    done = eventually("it is recovered", lambda: (done := bed.cluster.try_klamm("recover")).returncode == 0 and done)
    send(bed, 2)
    return secret, done.stdout + done.stderr


def check_continues(receiver, secret):
    def is_new(call):
        return call.body == b"2"

    # The first record comes again if its commit was not archived.
    call = eventually("the new record arrives", lambda: next(filter(is_new, list(receiver.taken)), None))
    assert Webhook(secret).verify(call.body, call.headers) == 2
    assert (call.path, call.headers["x-api-key"]) == (f"/?code={IN_URL}", KEY)


def test_a_recovery_with_the_clusters_secret_continues_a_subscription():
    cluster_secret = secrets.token_hex()
    with Testbed(klamm_cluster_secret=cluster_secret) as bed, Receiver() as receiver:
        secret, _ = deliver_and_lose_the_disk(bed, receiver, cluster_secret)
        check_continues(receiver, secret)


def test_a_recovery_without_it_pauses_a_subscription_until_its_secrets_are_given_again():
    with Testbed() as bed, Receiver() as receiver:
        _, report = deliver_and_lose_the_disk(bed, receiver, secrets.token_hex())
        assert "push subscription p is paused" in report
        assert "--replace" in bed.wait_for_push("p", lambda status: status["state"] == "paused")["reason"]
        assert bed.cluster.try_klamm("push", "resume", "p").returncode != 0
        secret = bed.push("p", "t", f"{receiver.url}/?code={IN_URL}", "--header", f"X-Api-Key: {KEY}", "--replace")
        bed.klamm("push", "resume", "p")
        check_continues(receiver, secret)


def test_a_subscription_that_is_recovered_without_offsets_gets_all_new_records():
    with Testbed() as bed, Receiver() as receiver:
        (broker,) = bed.brokers
        bed.create("archived")
        # These records are lost, so their offsets could be given again, below the subscription's beginning.
        bed.create("t", remote_storage_enable="false")
        bed.klamm("produce", "t", stdin="1\n" * 50)
        bed.push("p", "t", receiver.url)

        def is_archived():
            with contextlib.suppress(FileNotFoundError):
                # Not the whole directory, which also has unfinished uploads.
                return files_with(bed.store.directory / "cluster", receiver.url)

        eventually("the archive has the subscription", is_archived)
        bed.cluster.kill()
        # Offsets are archived less often than subscriptions.
        for offsets in bed.store.directory.rglob("cluster/groups-*"):
            offsets.unlink()
        shutil.rmtree(broker.directory / "data")
        broker.start()
        eventually("it is recovered", lambda: bed.cluster.try_klamm("recover").returncode == 0)
        bed.klamm("produce", "t", stdin="2\n" * 80)
        bed.klamm("push", "rotate", "p")
        bed.klamm("push", "resume", "p")
        assert [call.body for call in receiver.wait_for(80)] == [b"2"] * 80
