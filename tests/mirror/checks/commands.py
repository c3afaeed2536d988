"""The commands that borrow the mirrors' client give the same results with Apache Kafka and with Klamm."""

import json

from confluent_kafka import KafkaException
from confluent_kafka.admin import NewTopic
from testbed import Testbed

from runner.programs import attempt, binary, eventually


def run(side, line):
    return attempt(binary(), *line.split(), "--bootstrap", side.addresses, "--output", "json")


def rows(side, line):
    done = run(side, line)
    assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
    return [json.loads(row) for row in done.stdout.splitlines()]


def check_refused(side, line, text, code=1):
    done = run(side, line)
    assert done.returncode == code and text in done.stdout + done.stderr, f"{line}: {done}"


def check_quotas(side):
    of_alice = {"entity": {"user": "alice", "client-id": None}, "quota": "producer_byte_rate", "limit": 1024}
    of_address = {"entity": {"ip": "192.0.2.7"}, "quota": "connection_creation_rate", "limit": 10}
    assert rows(side, "quota set --user alice --default-client-id producer_byte_rate=1024") == [of_alice]
    rows(side, "quota set --ip 192.0.2.7 connection_creation_rate=10")
    eventually("both quotas are listed", lambda: rows(side, "quota list") == [of_alice, of_address])
    rows(side, "quota unset --user alice --default-client-id producer_byte_rate")
    eventually("one quota is left", lambda: rows(side, "quota list") == [of_address])
    check_refused(side, "quota unset --user alice producer_rate", "producer_byte_rate", code=2)
    assert "user alcie has no quota" in run(side, "quota unset --user alcie producer_byte_rate").stderr
    check_refused(side, "quota set --user alice producer_rate=1", "INVALID_REQUEST")
    check_refused(side, "quota set --user alice producer_byte_rate=1MB", "without a unit", code=2)


def check_settings(side):
    def own(resource, source):
        return {row["name"]: row["value"] for row in rows(side, f"config get {resource}") if row["source"] == source}

    expected = {"share.auto.offset.reset": "earliest"}
    rows(side, "config set group workers share.auto.offset.reset=earliest")
    eventually(
        "the group is changed",
        lambda: own("group workers", "group") == side.own_settings("workers", "group") == expected,
    )
    rows(side, "config unset group workers share.auto.offset.reset")
    eventually("the group has its defaults", lambda: not own("group workers", "group"))
    check_refused(side, "config set group workers share.auto.offset.reset=never", "INVALID_CONFIG")

    side.create("defaults")
    rows(side, "config set broker default log.retention.ms=86400000")
    eventually("the topic has the default", lambda: side.settings("defaults")["retention.ms"] == "86400000")
    eventually("it is listed", lambda: "log.retention.ms" in own("broker default", "all brokers"))

    broker = max(side.admin.list_topics(timeout=60).brokers)
    rows(side, f"config set logger {broker} root=ERROR")
    assert own(f"logger {broker}", "logger")["root"] == "ERROR"


def check_transactions(side):
    side.create("payments")
    producer = side.producer(transactional_id="billing", transaction_timeout_ms=600_000)
    producer.init_transactions(120)
    assert rows(side, "transaction abort billing") == [{"transactional_id": "billing", "fenced": False}]
    producer.begin_transaction()
    side.write("payments", ["open"], producer=producer)
    side.write("payments", ["held up"])

    eventually("all coordinators have loaded", lambda: run(side, "transaction list").returncode == 0)
    (listed,) = rows(side, "transaction list")
    assert listed["transactional_id"] == "billing" and listed["topics"] == {"payments": [0]}, listed
    assert rows(side, "transaction find-hanging payments --older-than 0s") == []
    check_refused(side, "transaction abort-hanging payments --partition 0 --start-offset 0", "does not hang")
    check_refused(side, "transaction abort-hanging payments --partition 0 --start-offset 1", "no open transaction")
    check_refused(side, "transaction abort biling", "TRANSACTIONAL_ID_NOT_FOUND")

    assert rows(side, "transaction abort billing")[0]["fenced"]
    eventually("consumers continue", lambda: side.values("payments") == ["held up"])
    assert rows(side, "transaction list") == []
    try:
        producer.commit_transaction(60)
    except KafkaException as refusal:
        assert refusal.args[0].fatal(), refusal
    else:
        raise AssertionError("the fenced producer has committed")


def check_deleting_records(side):
    side.create("old")
    side.write("old", range(5))
    rows(side, "topic delete-records old --partition 0 --before 3")
    check_refused(side, "topic delete-records old --partition 0 --before 9", "out of range")
    assert side.values("old") == ["3", "4"]


def check_elections(side):
    def leader():
        return side.admin.list_topics(timeout=60).topics["led"].partitions[0].leader

    ids = sorted(side.admin.list_topics(timeout=60).brokers)
    side.admin.create_topics([NewTopic("led", 1, replica_assignment=[ids])])["led"].result()
    side.write("led", ["first"])
    check_refused(side, "topic elect-leaders led --unclean", "--accept-loss", code=2)
    check_refused(side, "topic elect-leaders led --partition 7", "UNKNOWN_TOPIC_OR_PARTITION")

    port = side.admin.list_topics(timeout=60).brokers[ids[0]].port
    (preferred,) = [broker for broker in side.brokers if broker.address.endswith(f":{port}")]
    preferred.process.stop()
    eventually("another broker leads", lambda: leader() in ids[1:])
    # A preferred election fails while that broker is down, so this also shows that the type is sent.
    eventually(
        "nothing is forced", lambda: "not needed" in run(side, "topic elect-leaders led --unclean --accept-loss").stdout
    )
    preferred.start()
    eventually("the election succeeds", lambda: run(side, "topic elect-leaders led").returncode == 0)
    eventually("the preferred replica leads", lambda: leader() == ids[0])


CHECKS = [check_quotas, check_settings, check_transactions, check_deleting_records, check_elections]
MANUAL_ELECTIONS = {"auto.leader.rebalance.enable": "false"}


def test_daily_tasks_at_klamm():
    with Testbed() as bed:
        klamm = bed.klamm(3, MANUAL_ELECTIONS)
        for check in CHECKS:
            check(klamm)


def test_daily_tasks_at_kafka():
    with Testbed() as bed:
        kafka = bed.kafka(size=3, settings=MANUAL_ELECTIONS)
        for check in CHECKS:
            check(kafka)


def test_a_hanging_transaction_is_found_and_aborted():
    """With Kafka only, since Klamm ends such transactions by itself."""
    with Testbed() as bed:
        kafka = bed.kafka()
        kafka.create("payments")
        producer = kafka.producer(transactional_id="billing", transaction_timeout_ms=600_000)
        producer.init_transactions(120)
        producer.begin_transaction()
        kafka.write("payments", ["open"], producer=producer)
        kafka.write("payments", ["held up"])
        kafka.delete("__transaction_state")

        (found,) = eventually("it hangs", lambda: rows(kafka, "transaction find-hanging payments --older-than 0s"))
        assert found["start_offset"] == 0 and rows(kafka, "transaction find-hanging") == []
        rows(kafka, "transaction abort-hanging payments --partition 0 --start-offset 0 --older-than 0s")
        eventually("consumers continue", lambda: kafka.values("payments") == ["held up"])


def test_nothing_counts_as_hanging_if_the_coordinators_cannot_be_checked():
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    with Testbed() as bed:
        klamm = bed.klamm(1, {"authorizer.class.name": authorizer, "allow.everyone.if.no.acl.found": "true"})
        assert rows(klamm, "transaction list") == []
        klamm.create("payments")
        producer = klamm.producer(transactional_id="billing", transaction_timeout_ms=600_000)
        producer.init_transactions(120)
        producer.begin_transaction()
        klamm.write("payments", ["open"], producer=producer)
        abort = "transaction abort-hanging payments --partition 0 --start-offset 0"

        # An ACL for another user hides the resource from this one.
        rows(klamm, "acl add --user other --topic __transaction_state --allow describe")
        for line in ["transaction list", "transaction find-hanging", abort]:
            check_refused(klamm, line, "Describe on the topic __transaction_state", code=4)
        rows(klamm, "acl add --user ANONYMOUS --topic __transaction_state --allow describe")
        assert rows(klamm, "transaction find-hanging") == []
        rows(klamm, "acl add --user other --transactional-id billing --allow describe")
        check_refused(klamm, abort, "may still be running")
        rows(klamm, "acl add --user other --transactional-id * --allow describe")
        check_refused(klamm, f"{abort} --older-than 0s", "Describe on all transactional ids")


def test_an_abort_in_a_mirror_topic_is_not_reported_as_done():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("payments")
        producer = west.producer(transactional_id="billing", transaction_timeout_ms=600_000)
        producer.init_transactions(120)
        producer.begin_transaction()
        west.write("payments", ["open"], producer=producer)
        east.follow(west)
        eventually("the record is copied", lambda: east.records("payments", "read_uncommitted"))
        abort = "transaction abort-hanging payments --partition 0 --start-offset 0 --older-than 0s"
        check_refused(east, abort, "still open")
