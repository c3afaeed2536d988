"""The source keeps working, or is fenced on the operator's order. `unfence` undoes every change."""

import os
import pty
import subprocess

from confluent_kafka import KafkaError
from confluent_kafka.admin import NewPartitions
from testbed import Testbed

from runner.programs import binary, eventually, run


def is_open(side, topic):
    return isinstance(side.produce(topic, ["is it open?"])[0], int)


def test_markers_pass_the_fence_and_only_records_count_as_late():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        for topic in ["orders", "tiny", "stays"]:
            kafka.create(topic)
        klamm.follow(kafka, topics="orders|tiny")
        klamm.promote()
        klamm.write("orders", ["own"])

        forgotten = kafka.producer(transactional_id="forgotten")
        forgotten.init_transactions(60)
        forgotten.begin_transaction()
        kafka.write("stays", ["aborted"], producer=forgotten)
        assert kafka.produce("orders", ["refused"], producer=forgotten)[0].code() == KafkaError.MSG_SIZE_TOO_LARGE
        forgotten.abort_transaction(60)
        # The next transaction begins only when all markers of the last one are written.
        forgotten.begin_transaction()
        kafka.write("stays", ["committed"], producer=forgotten)
        forgotten.commit_transaction(60)
        eventually("consumers go on", lambda: kafka.values("stays") == ["committed"])

        sensor = kafka.producer()
        sensor.produce("tiny", "1")
        assert sensor.flush(60) == 0
        klamm.wait_for_topic("tiny", late_records=1)
        assert klamm.wait_for_topic("orders", state="promoted")["late_records"] == 0
        klamm.mirror("verify", "old", "orders")
        assert "--translate" in klamm.refusal("revert", "old", "orders")
        klamm.mirror("revert", "old", "orders", "--translate")
        assert kafka.values("orders") == ["own"]


def test_unfence_restores_the_source_while_klamm_is_down():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        kafka.create("plain")
        kafka.create("large", max_message_bytes=5_000_000, follower_replication_throttled_replicas="0:0")
        kafka.create("earlier")
        before = {topic: kafka.own_settings(topic) for topic in ["plain", "large", "earlier"]}
        klamm.follow(kafka)
        klamm.promote()
        # The fence of format version 11.
        kafka.configure("large", "max.message.bytes", "0")
        eventually("it is replaced", lambda: kafka.settings("large")["max.message.bytes"] == "78")
        # A fence that is not confirmed yet would be set again after the restart.
        klamm.wait_for_topic("large", fence="size")
        klamm.cluster.kill()
        kafka.configure("earlier", "max.message.bytes", "0")

        unfence = [binary(), "mirror", "unfence", "--from", kafka.addresses, "--topics", ".*"]
        assert "large: max.message.bytes returns to 5000000" in run(*unfence, "--dry-run")
        assert not is_open(kafka, "large")
        run(*unfence)
        eventually("all is as before", lambda: {topic: kafka.own_settings(topic) for topic in before} == before)

        klamm.brokers[0].start()
        klamm.wait_for_topic("large", state="promoted", fence=None)
        assert is_open(kafka, "large")


def test_a_source_in_use_is_fenced_only_on_order():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("orders", max_message_bytes=5_000_000)
        before = source.own_settings("orders")
        klamm.follow(source)
        klamm.mirror("pause", "old")
        klamm.wait_for_topic("orders", reason="paused")
        source.write("orders", range(3))
        refusal = klamm.refusal("promote", "old", "--force")
        assert "is in use" in refusal and "orders-0 lacks the offsets 0 to 2" in refusal

        klamm.mirror("promote", "old", "--force", "--fence", "size")
        klamm.mirror("resume", "old")
        klamm.wait_for_topic("orders", fence="size")
        assert source.own_settings("orders")["max.message.bytes"] == "0"
        assert "`unfence` first" in klamm.refusal("resync", "old", "orders", "--execute")
        klamm.mirror("unfence", "old")
        assert source.own_settings("orders") == before

        klamm.mirror("promote", "old", "--force", "--fence", "size")
        klamm.wait_for_topic("orders", fence="size")
        assert "somebody else has written" in klamm.refusal("revert", "old")
        klamm.wait_for_topic("orders", reason="stays open")
        assert is_open(source, "orders")
        klamm.mirror("resync", "old", "orders", "--execute")
        klamm.wait_for_copy(source, "orders")


def test_a_fence_that_arrives_after_unfence_can_be_lifted():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("orders", max_message_bytes=5_000_000)
        before = source.own_settings("orders")
        klamm.follow(source)
        klamm.promote()
        klamm.mirror("unfence", "old")
        # This stands for a request of the mirror that has waited at a slow broker.
        source.cluster.klamm("config", "set", "topic", "orders", "max.message.bytes=0")
        assert "`unfence` first" in klamm.refusal("resync", "old", "orders", "--execute")

        klamm.mirror("unfence", "old")
        assert source.own_settings("orders") == before
        klamm.mirror("resync", "old", "orders", "--execute")
        klamm.wait_for_copy(source, "orders")


def test_a_terminal_is_told_what_is_missing_and_a_pending_fence_can_be_cancelled():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("orders")
        klamm.follow(source)
        source.cluster.kill()

        def force(answer):
            keyboard, terminal = pty.openpty()
            bed.callback(os.close, keyboard)
            bed.callback(os.close, terminal)
            command = [binary(), "mirror", "promote", "old", "--force", "-b", klamm.addresses]
            with subprocess.Popen(command, stdin=terminal, stderr=terminal, stdout=subprocess.DEVNULL) as asking:
                os.write(keyboard, answer)
            assert b"orders may lack the records of the last" in os.read(keyboard, 4096)
            return asking.returncode

        assert force(b"no\n") != 0
        klamm.wait_for_topic("orders", state="failing")
        assert force(b"yes\n") == 0
        klamm.mirror("unfence", "old")
        source.brokers[0].start()
        assert klamm.wait_for_topic("orders", late_records=0, reason=None)["fence"] is None
        assert is_open(source, "orders")


def test_a_topic_with_deleted_records_goes_back_translated():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("repartition")
        source.write("repartition", ["old"])
        klamm.follow(source)
        klamm.promote()
        for value in ["deleted", "read", "unread"]:
            klamm.write("repartition", [value])
        klamm.delete_records("repartition", 2)
        klamm.commit("app", "repartition", 3)
        assert "--translate" in klamm.refusal("revert", "old")
        klamm.mirror("revert", "old", "--translate")
        klamm.mirror("revert", "old", "--group", "app")
        assert source.values("repartition") == ["old", "read", "unread"]
        assert source.committed("app") == {"repartition": 2}


def test_a_revert_takes_new_partitions_and_leaves_the_sources_own_records_and_groups():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("grown")
        source.create("prices", cleanup_policy="compact")
        source.commit("nightly", "grown", 0)
        klamm.follow(source, "--groups", "billing")
        klamm.promote()
        for side in [klamm, source]:
            side.admin.create_partitions([NewPartitions("grown", 2)])["grown"].result()
        klamm.write("grown", range(20), key=str)
        klamm.commit("nightly", "grown", 1)
        klamm.mirror("revert", "old", "grown")
        assert source.records("grown") == klamm.records("grown")
        assert source.committed("nightly") == {"grown": 0}

        klamm.write("prices", ["older"], key=lambda _: "tea")
        klamm.mirror("unfence", "old")
        source.write("prices", ["newer"], key=lambda _: "tea", enable_idempotence=False)
        assert "somebody else has written" in klamm.refusal("revert", "old", "prices", "--translate")
        assert source.values("prices") == ["newer"]


def test_a_deleted_topic_keeps_no_fence_from_being_set_or_lifted():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        for topic in ["gone", "orders"]:
            source.create(topic)
        klamm.follow(source)
        source.delete("gone")
        klamm.mirror("promote", "old", "--force", "--fence", "size")
        klamm.wait_for_topic("orders", fence="size")
        klamm.delete("orders")
        klamm.wait_for("the fence is named", lambda status: "is a fence" in str(status["problems"]))
        source.create("other")
        staging = bed.klamm()
        staging.follow(source, topics="other")
        staging.mirror("set", "old", "--topics", ".*")
        staging.mirror("unfence", "old")
        assert not is_open(source, "orders")
        assert "orders" in klamm.mirror("unfence", "old", "--dry-run")
        klamm.mirror("unfence", "old")
        assert source.own_settings("orders") == {}


def test_partitions_and_topics_that_were_never_copied_are_named():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("orders")
        klamm.follow(source)
        klamm.mirror("pause", "old")
        klamm.wait_for_topic("orders", reason="paused")
        source.create("new")
        source.admin.create_partitions([NewPartitions("orders", 2)])["orders"].result()
        source.write("orders", range(20), key=str)
        refusal = klamm.refusal("promote", "old", "--force")
        assert "orders-1 exists only" in refusal and "new exists only" in refusal
        klamm.mirror("promote", "old", "--force", "--fence", "none")
        klamm.mirror("resume", "old")
        klamm.wait_for_topic("orders", late_records=20)
        assert "has 2 partitions" in klamm.cluster.try_klamm("mirror", "verify", "old", "orders").stdout
