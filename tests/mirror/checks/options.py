"""The options of a mirror that other checks leave at their defaults, and `take`."""

import contextlib
import time

from kafkas import JAVA
from testbed import Testbed

from harness import install
from runner.programs import eventually, run

HOUR_MS = 3_600_000


def configs(side, *words):
    """Runs kafka-configs.sh for the client id `loader`."""
    tool = [
        *JAVA,
        "-cp",
        install.kafka_jars("tools"),
        "org.apache.kafka.tools.ConfigCommand",
        "--bootstrap-server",
        side.addresses,
    ]
    return run(*tool, "--entity-type", "clients", "--entity-name", "loader", *words)


def test_a_mirror_begins_at_a_time_and_copies_byte_rates():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        kafka.create("orders")
        kafka.create("prices", cleanup_policy="compact")
        producer, now = kafka.producer(), int(time.time() * 1000)
        for topic in ["orders", "prices"]:
            for hours in [5, 3, 1, 0]:
                producer.produce(topic, str(hours), str(hours), timestamp=now - hours * HOUR_MS)
                assert producer.flush(120) == 0
        configs(kafka, "--alter", "--add-config", "producer_byte_rate=12345,request_percentage=50")

        klamm.follow(kafka, "--since", "2h", "--quotas")
        klamm.wait_for_copy(kafka, "prices")
        eventually("the last two hours are copied", lambda: klamm.records("orders") == kafka.records("orders")[2:])
        klamm.mirror("verify", "old")
        copied = eventually("the quota is copied", lambda: configs(klamm, "--describe").strip())
        assert "producer_byte_rate=12345" in copied and "request_percentage" not in copied


def test_take_admits_a_group_that_still_runs_at_the_source():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        kafka.create("orders")
        kafka.write("orders", range(10))
        kafka.commit("billing", "orders", 7)
        with contextlib.closing(kafka.consumer("billing")) as old, contextlib.closing(klamm.consumer("billing")) as new:
            old.subscribe(["orders"])
            eventually("the old member reads", lambda: old.poll(0.1))
            klamm.follow(kafka)
            new.subscribe(["orders"])

            def is_waiting(status):
                assert new.poll(0.1) is None
                return any("members at the source" in (group["reason"] or "") for group in status["groups"])

            klamm.wait_for("the new member waits", is_waiting)
            assert "has no group bilign" in klamm.refusal("take", "old", "bilign")
            klamm.mirror("take", "old", "billing")
            assert eventually("the new member reads", lambda: new.poll(0.1)).offset() == 7
