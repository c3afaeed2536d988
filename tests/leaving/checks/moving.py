"""A team moves from Kafka 3.9 to three Klamm brokers, and changes only the addresses in its programs."""

import time

import old
from formats import Record, current_batch
from managers import Terraform, lags
from old import numbered
from raw import EARLIEST, RawClient, only
from testbed import Testbed
from watching import log_lines

from runner.programs import eventually

DAY = 86_400_000
BROKER_DEFAULTS = {"log.retention.hours": 720, "message.max.bytes": 3_000_000, "log.roll.hours": 24}
# The settings whose defaults differ between these brokers and Klamm's.
INHERITED = ["retention.ms", "max.message.bytes", "segment.ms"]
SETTINGS = {
    "orders": {},
    "history": {"segment.bytes": "1048576"},
    "prices": {"cleanup.policy": "compact", "min.insync.replicas": "1", "retention.ms": "604800000"},
    "legacy": {
        "message.format.version": "3.0-IV1",
        "message.downconversion.enable": "true",
        "message.timestamp.difference.max.ms": "3600000",
    },
}
WRITERS = {old.SARAMA_0_10: "gzip", old.KAFKA_NODE: "gzip", old.KAFKA_PYTHON_0_9: "none"}
READERS = {"billing": old.SARAMA, "shipping": old.KAFKA_NODE, "audit": old.LIBRDKAFKA}


def write(side, phase):
    written = []
    for library, codec in WRITERS.items():
        values = numbered(f"{phase}-{library.name}")
        library.write(side, "orders", values, codec)
        written += values
    return sorted(written)


def check_reading(side, expected):
    for group, library in READERS.items():
        assert library.read(side, "orders", group, len(expected)) == sorted(expected), group


def wait_for_lag(client, lag):
    eventually(f"the monitor sees a lag of {lag}", lambda: lags(client) == dict.fromkeys(READERS, lag))


def write_history(client, topic):
    """Writes several segments of records that are 20 days old, and one new record."""
    now = int(time.time() * 1000)
    for record in [Record(None, bytes(600_000), now - 20 * DAY)] * 4 + [Record(None, b"new", now)]:
        assert only(client.produce(7, topic, current_batch("none", [record])))["error"] == 0


def timestamp_errors(client):
    """Returns the errors for records that are a day early or late. Three settings decide this together."""
    now = int(time.time() * 1000)
    batches = [current_batch("none", [Record(b"key", b"value", now + shift)]) for shift in [-DAY, DAY]]
    return [only(client.produce(7, topic, batch))["error"] for topic in ["prices", "legacy"] for batch in batches]


def test_a_topic_manager_a_lag_monitor_and_old_clients_change_only_their_addresses():
    with Testbed() as bed:
        topics = {
            name: {"partitions": 2, "replication_factor": 3, "config": dict(own)} for name, own in SETTINGS.items()
        }
        terraform = Terraform(bed.path("terraform"), topics)
        kafka = bed.kafka("3.9", 3, settings=BROKER_DEFAULTS)
        source = RawClient(bed, kafka)
        eventually("all brokers are known", lambda: len(source.metadata()["brokers"]) == 3)
        terraform.apply(kafka)
        for topic in topics:
            source.wait_for(topic)
        assert not terraform.differences(kafka)
        write_history(source, "history")
        read = write(kafka, "read")
        check_reading(kafka, read)
        unread = write(kafka, "unread")
        wait_for_lag(source, len(unread))
        errors = timestamp_errors(source)
        assert [bool(error) for error in errors] == [False, False, True, True]
        effective = {topic: kafka.settings(topic) for topic in topics}

        klamm = bed.klamm(3)
        target = RawClient(bed, klamm)
        klamm.follow(kafka, "--forward")
        klamm.wait_for_copy(kafka, *topics)
        assert not (plan := terraform.differences(klamm)), plan
        # Klamm forwards these to Kafka.
        unread += write(klamm, "forwarded")
        klamm.promote()
        unread += write(klamm, "moved")
        wait_for_lag(target, len(unread))
        check_reading(klamm, unread)
        wait_for_lag(target, 0)
        assert not (plan := terraform.differences(klamm)), plan

        # For a change, the provider replaces all settings of a topic.
        for topic in topics.values():
            topic["config"]["delete.retention.ms"] = str(2 * DAY)
        assert terraform.differences(klamm)
        terraform.apply(klamm)
        assert not (plan := terraform.differences(klamm)), plan
        for topic in topics:
            found = klamm.settings(topic)
            assert [found[name] for name in INHERITED] == [effective[topic][name] for name in INHERITED], found
        assert timestamp_errors(target) == errors

        # A topic with Klamm's own retention shows when old records would have been deleted.
        target.create("control", settings=SETTINGS["history"])
        write_history(target, "control")
        eventually("retention has run", lambda: target.offset_at("control", 0, EARLIEST) > 0)
        assert klamm.records("history") == kafka.records("history")
        assert len(klamm.records("history")) == 5
        assert sorted(klamm.values("orders")) == sorted(read + unread)
        assert not log_lines(klamm, "a client is refused")
