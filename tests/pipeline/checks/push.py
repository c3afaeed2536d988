"""Push delivery to web services that are slow, fail or disappear."""

import base64
import json
import os
import re
import threading

from cloudevents.v1.http import from_dict, from_http
from confluent_kafka import ConsumerGroupTopicPartitions
from confluent_kafka.admin import AdminClient
from receivers import Receiver, Reply
from standardwebhooks.webhooks import Webhook
from testbed import Testbed, basic, login

from runner.programs import LIMIT_SECONDS, ROOT, eventually

KEYS = 50


def produce(bed, numbers):
    lines = "".join(json.dumps({"key": f"key-{n % KEYS}", "value": n}) + "\n" for n in numbers)
    bed.klamm("produce", "t", "--format", "json", stdin=lines)


def numbers_of(call):
    body = call.json()
    return [int(record["value"]) for record in body] if isinstance(body, list) else [body]


def taken(receiver):
    return [number for call in list(receiver.taken) for number in numbers_of(call)]


def assert_in_order(numbers):
    """A record may come again, but never for the first time after a later one of its key."""
    firsts = list(dict.fromkeys(numbers))
    for key in range(KEYS):
        own = [number for number in firsts if number % KEYS == key]
        assert own == sorted(own), key


def test_calls_are_signed_cloudevents():
    with Testbed() as bed, Receiver() as receiver:
        bed.create("t")
        produce(bed, [0])
        secret = bed.push("single", "t", f"{receiver.url}/hook?a=b")
        produce(bed, [1])
        (call,) = receiver.wait_for(1)
        assert (call.path, Webhook(secret).verify(call.body, call.headers)) == ("/hook?a=b", 1)
        event = from_http(call.headers, call.body)
        assert (event.data, event["partitionkey"], event["klammoffset"]) == (1, "key-1", "1")
        status = bed.wait_for_push("single", lambda status: status["progress"]["delivered"] == 1)
        assert status["state"] == "running" and status["delay_mean_ms"] is not None and "secret" not in status
        assert bed.brokers[0].metric('klamm_push_delay_seconds_count{subscription="single"}') == 1

        new = json.loads(bed.klamm("push", "rotate", "single", "--output", "json"))["secret"]

        def is_signed_twice():
            produce(bed, [2])
            return " " in receiver.taken[-1].headers["webhook-signature"]

        eventually("both secrets sign", is_signed_twice)
        call = receiver.taken[-1]
        assert [Webhook(one).verify(call.body, call.headers) for one in {secret, new}] == [2, 2]
        bed.klamm("push", "delete", "single")

        with Receiver() as other:
            bed.push("batches", "t", other.url, "--from", "beginning", "--batch", 10, "--format", "cloudevents")
            assert from_dict(other.wait_for(1)[0].json()[0]).data == 0


def test_calls_outnumber_partitions_and_a_slow_key_holds_up_only_itself():
    together, released = threading.Barrier(20), threading.Event()

    def respond(call):
        if call.json() < 20:
            together.wait(LIMIT_SECONDS)
        if call.json() == 7:
            released.wait(LIMIT_SECONDS)
        return Reply()

    with Testbed() as bed, Receiver(respond) as receiver:
        bed.create("t")
        bed.push("p", "t", receiver.url, "--concurrency", 20, "--call-timeout", "5m")
        produce(bed, range(1_000))
        receiver.wait_for(980)
        assert sorted(taken(receiver)) == [n for n in range(1_000) if n % KEYS != 7]
        released.set()
        receiver.wait_for(1_000)
        assert_in_order(taken(receiver))
        assert len(receiver.calls) == 1_000


def test_bad_records_become_dead_letters_and_can_be_redriven():
    bad = {333, 1_333}

    def respond(call):
        return Reply(422, b"no such customer") if bad & set(numbers_of(call)) else Reply()

    with Testbed() as bed, Receiver(respond) as receiver:
        bed.create("t", 2)
        bed.create("dead")
        produce(bed, range(3_000))
        bed.push(
            "p", "t", receiver.url, "--from", "beginning", "--batch", 100, "--dead-letters", "dead", "--attempts", 2
        )
        eventually("all others are delivered", lambda: len(taken(receiver)) == 2_998)
        assert_in_order(taken(receiver))
        letters = bed.wait_for_records("dead", 2)
        assert sorted((one.key, one.value) for one in letters) == [(b"key-33", b"1333"), (b"key-33", b"333")]
        assert letters[0].headers["klamm.error"].endswith(b"no such customer")
        assert letters[0].headers["klamm.attempts"] == b"2"

        bad.clear()
        bed.klamm("push", "redrive", "p")
        eventually("all are delivered", lambda: sorted(taken(receiver)) == list(range(3_000)))


def test_a_large_record_that_times_out_becomes_a_dead_letter():
    large, released = os.urandom(1 << 20), threading.Event()

    def respond(call):
        if call.body == large:
            released.wait(LIMIT_SECONDS)
        return Reply()

    with Testbed() as bed, Receiver(respond) as receiver:
        bed.callback(released.set)
        bed.create("t")
        bed.create("dead")
        options = ["--dead-letters", "dead", "--call-timeout", "2s", "--attempts", 3, "--retry-pauses", "50ms"]
        bed.push("p", "t", receiver.url, *options)
        assert bed.post("/v1/topics/t/records", large, "image/png").status == 200
        bed.wait_for_push("p", lambda status: "no response" in (status["reason"] or ""))
        produce(bed, [1])
        assert bed.wait_for_records("dead", 1)[0].value == large


def test_a_large_bad_record_does_not_stop_one_of_many_partitions():
    with Testbed() as bed, Receiver(lambda call: Reply(413 if len(call.body) > 1_000 else 200)) as receiver:
        bed.create("t", 48)
        bed.push("p", "t", receiver.url)
        assert bed.post("/v1/topics/t/records?partition=0&key=large", b"x" * 800_000, "text/plain").status == 200
        bed.wait_for_push("p", lambda status: "413" in (status["reason"] or ""))
        assert bed.post("/v1/topics/t/records?partition=0&key=small", b"1", "text/plain").status == 200
        assert receiver.wait_for(1)[0].body == b"1"


def test_a_partition_resumes_although_bad_records_take_most_of_its_room():
    bad = [{"key": f"bad-{number}", "value": "x" * 800_000} for number in range(3)]
    good = [{"key": f"good-{number}", "value": "x" * 50_000} for number in range(100)]
    with Testbed() as bed, Receiver(lambda call: Reply(413 if len(call.body) > 50_000 else 200)) as receiver:
        bed.create("t", 12)
        bed.push("p", "t", receiver.url, "--rate", 20)
        assert bed.post("/v1/topics/t/records?partition=0", bad + good).status == 200
        assert len(receiver.wait_for(len(good))) == len(good)


def test_a_response_over_tls_may_end_with_its_connection():
    def respond(_call):
        return Reply(body=b'{"batchItem' if len(receiver.calls) == 1 else b"{}", has_length=False)

    with Testbed(is_secured=True) as bed, Receiver(respond, bed.directory / "broker-keystore.pem") as receiver:
        (broker,) = bed.brokers
        bed.cluster.stop()
        broker.start(SSL_CERT_FILE=bed.ca)
        bed.wait_for(broker)
        bed.create("t")
        bed.push("p", "t", receiver.url)
        produce(bed, [0, KEYS])
        receiver.wait_for(3)
        assert taken(receiver) == [0, 0, KEYS]


def test_a_response_that_is_cut_off_is_no_delivery():
    json_type = (("Content-Type", "application/json"),)
    replies = [Reply(body=b'{"batchItem', has_length=False), Reply(headers=json_type, has_length=False)]
    with Testbed() as bed, Receiver(lambda _: replies.pop() if replies else Reply(has_length=False)) as receiver:
        bed.create("t")
        bed.push("p", "t", receiver.url)
        produce(bed, [0, KEYS, 2 * KEYS, 3 * KEYS])
        receiver.wait_for(4)
        assert taken(receiver)[:4] == [0, 0, 0, KEYS]


def test_every_format_has_keys_and_headers_that_are_not_text():
    headers = [{"key": "Trace Id", "value_base64": "/wA="}, {"key": "empty", "value": None}]
    with Testbed() as bed, Receiver() as receiver:
        bed.post("/v1/topics/t/records", {"key_base64": "/w==", "value_base64": "/g==", "headers": headers})
        formats = ["value", "cloudevents", "json"]
        for name in formats:
            bed.push(name, "t", f"{receiver.url}/{name}", "--from", "beginning", "--format", name)
        calls = {call.path: call for call in receiver.wait_for(len(formats))}
        assert calls["/json"].json()[0]["headers"] == headers
        binary = {name.removeprefix("ce-"): value for name, value in calls["/value"].headers.items()}
        for event in [binary, calls["/cloudevents"].json()[0]]:
            assert (event["klammkey"], json.loads(base64.b64decode(event["klammheaders"]))) == ("/w==", headers)


def test_the_code_in_the_manual_verifies_any_value():
    code = re.search(r"```python\n(.*?)```", (ROOT / "docs/push.md").read_text(), re.DOTALL)[1]
    with Testbed() as bed, Receiver() as receiver:
        bed.post("/v1/topics/t/records", b"\xff", "image/png")
        secret = bed.push("p", "t", receiver.url, "--from", "beginning")
        (call,) = receiver.wait_for(1)
        exec(code, {"Webhook": Webhook, "secret": secret, "request": call})


def test_a_record_is_given_up_once_the_endpoint_takes_one_from_another_broker():
    with Testbed(3) as bed, Receiver(lambda call: Reply(400 if call.json() < 0 else 200)) as receiver:

        def send(value, partition):
            assert bed.post("/v1/topics/t/records", {"value": value, "partition": partition}).status == 200

        def give_up(value):
            send(value, 0)
            bed.wait_for_push("p", lambda status: "--patience" in (status["reason"] or ""))
            assert bed.records("dead") == []
            send(0, 1)
            assert bed.wait_for_records("dead", 1)[0].value == b"%d" % value

        bed.create("t", 3)
        bed.create("dead")
        bed.push("p", "t", receiver.url, "--dead-letters", "dead", "--attempts", 2)
        give_up(-1)
        bed.klamm("push", "redrive", "p")
        assert [one.value for one in bed.wait_for_records("dead", 2)] == [b"-1"] * 2

        # The redrive does not apply to a new topic with this name.
        bed.klamm("topic", "delete", "dead")
        bed.wait_for_push("p", lambda status: "no topic dead" in (status["reason"] or ""))
        bed.create("dead")
        give_up(-2)
        described = json.loads(bed.klamm("group", "describe", "klamm.push.p", "--output", "json"))
        assert {one["topic"] for one in described["partitions"] if one["member"]} == {"t"}


def test_a_new_topic_with_the_same_name_has_its_own_position_and_ids():
    with Testbed() as bed, Receiver() as receiver:
        admin, group = AdminClient({"bootstrap.servers": bed.cluster.addresses}), "klamm.push.p"

        def fill_topic():
            bed.create("t", retention_ms=-1)
            assert bed.post("/v1/topics/t/records", {"value": 1, "timestamp": 7}).status == 200

        fill_topic()
        bed.push("p", "t", receiver.url, "--from", "beginning")
        receiver.wait_for(1)
        bed.klamm("push", "pause", "p")
        eventually("the group is empty", lambda: not admin.describe_consumer_groups([group])[group].result().members)
        committed = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
        assert committed.topic_partitions[0].offset == 1
        bed.klamm("topic", "delete", "t")
        fill_topic()
        # The last commit for the old topic arrives late.
        admin.alter_consumer_group_offsets([committed])[group].result()
        bed.klamm("push", "resume", "p")
        assert len({call.headers["webhook-id"] for call in receiver.wait_for(2)}) == 2


def test_mistakes_create_no_subscription():
    with Testbed() as bed, Receiver() as receiver:
        bed.create("t")
        for options, expected in [
            (["--from", "2999-01-01"], "in the future"),
            (["--replace"], "no subscription"),
            (["--dead-letters", "missing"], "no topic missing"),
        ]:
            done = bed.cluster.try_klamm("push", "create", "p", "--topic", "t", "--to", receiver.url, *options)
            assert done.returncode != 0 and expected in done.stderr, done.stderr
        assert bed.klamm("push", "status", "--output", "json") == ""


def test_an_outage_makes_no_dead_letters():
    with Testbed() as bed, Receiver() as receiver:
        bed.create("t", 3)
        bed.create("dead")
        bed.push("p", "t", receiver.url, "--dead-letters", "dead", "--attempts", 1)
        produce(bed, range(100))
        receiver.wait_for(100)
        receiver.stop()
        produce(bed, range(100, 1_000))
        assert "refused" in bed.wait_for_push("p", lambda status: status["state"] == "failing")["reason"]
        receiver.respond = lambda _: Reply(429, headers=(("Retry-After", 1),))
        receiver.start()
        bed.wait_for_push("p", lambda status: "429" in status["reason"])
        receiver.respond = lambda _: Reply()
        eventually("all are delivered", lambda: set(taken(receiver)) == set(range(1_000)))
        assert_in_order(taken(receiver))
        assert bed.records("dead") == []


def test_410_pauses_and_resume_continues():
    with Testbed() as bed, Receiver(lambda _: Reply(410)) as receiver:
        bed.create("t")
        bed.push("p", "t", receiver.url)
        produce(bed, range(10))
        assert "410" in bed.wait_for_push("p", lambda status: status["state"] == "paused")["reason"]
        (broker,) = bed.brokers
        assert broker.metric('klamm_push_failing{subscription="p"}') == 1
        assert re.search("WARN push delivery is paused.*410", (broker.directory / "log").read_text())
        receiver.respond = lambda _: Reply()
        bed.klamm("push", "resume", "p")
        receiver.wait_for(10)
        assert sorted(taken(receiver)) == list(range(10))


def test_neither_a_redirect_nor_a_name_leads_to_a_destination_that_is_not_allowed():
    with Receiver() as forbidden, Receiver(lambda _: Reply(307, headers=(("Location", forbidden.url),))) as allowed:
        with Testbed(klamm_push_allow=f"127.0.0.1:{allowed.port},localhost") as bed:
            bed.create("t")
            refused = bed.cluster.try_klamm("push", "create", "p", "--topic", "t", "--to", forbidden.url)
            assert refused.returncode == 1 and "klamm.push.allow" in refused.stderr
            bed.push("redirected", "t", allowed.url)
            bed.push("named", "t", f"http://localhost:{forbidden.port}")
            produce(bed, [0])
            bed.wait_for_push("redirected", lambda status: "redirects are not followed" in (status["reason"] or ""))
            bed.wait_for_push("named", lambda status: "not allowed" in (status["reason"] or ""))
        assert forbidden.calls == []


def test_deliveries_continue_while_a_broker_hangs():
    with Testbed(3, is_secured=True) as bed, Receiver() as receiver:
        bed.create("t", 3)
        bed.push("p", "t", receiver.url)
        for number, broker in enumerate(bed.brokers):
            bed.wait_for_push("p", lambda status: status["state"] == "running")
            broker.process.halt()
            records = [{"value": 3 * number + partition, "partition": partition} for partition in range(3)]
            response = bed.post("/v1/topics/t/records", records, headers=basic("admin"), broker=bed.brokers[number - 1])
            assert response.status == 200
            # By default, librdkafka would wait a minute for the old leader.
            eventually("all are delivered", lambda number=number: len(set(taken(receiver))) == 3 * number + 3, 40)
            broker.process.go_on()


def test_three_secured_brokers_deliver_everything_in_order_although_they_are_killed():
    with Testbed(3, is_secured=True) as bed, Receiver() as receiver:
        bed.create("t", 6)
        bed.add_user("alice", "--cluster --allow alter,describe")
        create = ["push", "create", "p", "--topic", "t", "--to", receiver.url, "--rate", 600]

        def is_denied():
            return "Read on" in (done := bed.cluster.try_klamm(*create, login=login("alice"))).stderr and done

        assert 'topic "t"' in eventually("alice is denied", is_denied).stderr
        bed.klamm("acl", "add", "--user", "alice", "--topic", "t", "--group", "klamm.push.p", "--consumer")
        eventually("alice may", lambda: bed.cluster.try_klamm(*create, login=login("alice")).returncode == 0)
        produce(bed, range(6_000))
        for broker, count in zip(bed.brokers, [1_000, 3_000], strict=False):
            receiver.wait_for(count)
            broker.kill()
            broker.start()
        eventually("all are delivered", lambda: len(set(taken(receiver))) == 6_000)
        assert_in_order(taken(receiver))
        eventually("the change is logged", lambda: any("push subscription p" in str(one) for one in bed.audit()))
        return f"{len(receiver.taken) - 6_000} of 6,000 records were delivered twice"
