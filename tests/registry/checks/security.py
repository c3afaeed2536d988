"""With TLS and ACLs, the permissions on a topic also apply to its schemas."""

import json

import orders
from api import FORBIDDEN, refusal
from exchange import Exchange
from runner.programs import eventually
from serializers import ClientFailed, all_clients
from sites import SCHEMAS, Testbed

PRODUCER = "--topic shop_ --prefix --producer"


def test_producers_and_consumers_need_no_new_acls_even_after_a_kill():
    with Testbed() as bed:
        site = bed.secured_site()
        exchange = Exchange(all_clients(bed)).create_topics(site)
        site.add_user("writer", PRODUCER)
        # The reader has no ACL for the referenced subjects.
        site.add_user("reader", *(f"--topic {topic.name} --group readers --consumer" for topic in exchange.written))
        exchange.write(site, "writer")
        site.wait_for_replicas()
        site.leader(SCHEMAS).kill()
        site.wait_for_registry()
        exchange.register_again(site, "writer")
        return f"{exchange.read(site, 'reader')} values decoded"


def test_each_client_logs_in_with_a_certificate_and_reports_refusals():
    with Testbed() as bed:
        site = bed.secured_site()
        site.add_user("writer", PRODUCER)
        site.add_user("reader", "--topic shop_ --prefix --allow read")
        site.add_user("stranger", "--topic other --producer")
        anonymous = site.endpoint(user="")
        certified = anonymous._replace(keystore=bed.certificate("writer"))
        mistyped = site.endpoint(user="reader")._replace(password="wrong")
        value = orders.order(1)
        for client in all_clients(bed):
            topic = orders.topic(f"shop_{client.name}", "AVRO")
            for reader in site.endpoints("reader"):
                expect_status(403, client.encode, reader, topic, value)
            assert topic.customer_subject not in site.endpoint().get("/subjects")
            for framing in client.framings:
                encoded = client.encode(certified, topic, value, framing)
                assert client.decode(site.endpoint(user="reader"), topic, encoded) == value
                expect_status(403, client.decode, site.endpoint(user="stranger"), topic, encoded)
                expect_status(401, client.decode, anonymous, topic, encoded)
            expect_status(401, client.decode, mistyped, topic, encoded)


def expect_status(status, call, *arguments):
    error = refusal(call, *arguments, kind=ClientFailed)
    assert error.status == status, error


def test_each_broker_checks_changes_and_filters_lists():
    with Testbed() as bed:
        site = bed.secured_site()
        site.add_user("writer", PRODUCER)
        site.add_user("owner", "--topic shop_ --prefix --allow delete,alter-configs")
        site.endpoint().register("salaries-value", "secret")
        for broker in site.brokers:
            writer = site.endpoint(broker, "writer")
            owner = site.endpoint(broker, "owner")
            writer.register("shop_a-value", "public")
            assert writer.get("/subjects") == ["shop_a-value"]
            assert [entry["subject"] for entry in writer.get("/schemas")] == ["shop_a-value"]
            for request in [
                ("PUT", "/config", {"compatibility": "NONE"}),
                ("PUT", "/mode/shop_b-value", {"mode": "IMPORT"}),
                ("DELETE", "/subjects/salaries-value"),
            ]:
                assert refusal(owner.request, *request).code == FORBIDDEN
            for request in [
                ("PUT", "/config/shop_a-value", {"compatibility": "NONE"}),
                ("PUT", "/mode/shop_a-value", {"mode": "READWRITE"}),
                ("DELETE", "/subjects/shop_a-value"),
            ]:
                assert refusal(writer.request, *request).code == FORBIDDEN
                owner.request(*request)
        eventually("refusals are in the audit log", lambda: "Topic:salaries" in denied_resources(site, "owner"))


def denied_resources(site, user):
    # A broker creates the file with its first entry, and may be in the middle of a line.
    logs = [log for broker in site.brokers for log in broker.directory.glob("audit.log")]
    lines = [line for log in logs for line in log.read_text().split("\n")[:-1]]
    denials = [event for event in map(json.loads, lines) if event.get("allowed") is False]
    return {event.get("resource") for event in denials if event["principal"] == f"User:{user}"}
