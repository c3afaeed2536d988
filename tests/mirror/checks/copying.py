"""Records, settings and offsets arrive as they are, from each kind of source."""

import contextlib
import time

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import NewPartitions, OffsetSpec
from testbed import Testbed

from runner.programs import eventually

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
COMPACTED = {"cleanup_policy": "compact", "segment_ms": 100, "min_cleanable_dirty_ratio": 0.001}


def fill(source):
    source.create("codecs", 2, retention_ms=-1, max_message_bytes=2_000_000)
    for codec in CODECS:
        source.write("codecs", (f"{codec} {number} {'x' * 100}" for number in range(500)), compression_type=codec)
    source.create("stamped", message_timestamp_type="LogAppendTime")
    source.write("stamped", range(10))
    source.create("shortened")
    source.write("shortened", range(100), linger_ms=500)
    source.delete_records("shortened", 37)
    source.create("compacted", **COMPACTED)

    def is_compacted():
        source.write("compacted", range(20), key=lambda value: str(value % 7))
        return source.records("compacted")[0].offset > 0

    source.write("compacted", ["first"], key=lambda _: "0")
    eventually("the source has compacted", is_compacted)
    source.create("transactions")
    producer = source.producer(transactional_id="t")
    producer.init_transactions(60)
    for turn in range(4):
        producer.begin_transaction()
        source.write("transactions", [f"{turn}a", f"{turn}b"], producer=producer)
        (producer.abort_transaction if turn % 2 else producer.commit_transaction)(60)
    source.commit("idle", "codecs", 17)


def latest(side):
    return {record.key: (record.offset, record.value) for record in side.records("compacted")}


def check(bed, source, *more):
    fill(source)
    klamm = bed.klamm(3)
    klamm.follow(source, "--forward")
    klamm.wait_for_copy(source, "codecs", "stamped", "shortened", "transactions", *more)
    assert klamm.values("transactions") == ["0a", "0b", "2a", "2b"]
    assert klamm.records("transactions", "read_uncommitted") == source.records("transactions", "read_uncommitted")
    eventually("each key has its value", lambda: latest(klamm) == latest(source))
    eventually("the group's offset is copied", lambda: klamm.committed("idle") == {"codecs": 17})
    names = ["retention.ms", "max.message.bytes", "cleanup.policy", "message.timestamp.type"]
    for topic in ["codecs", "compacted", "stamped"]:
        assert [klamm.settings(topic)[name] for name in names] == [source.settings(topic)[name] for name in names]
    assert klamm.write("stamped", ["forwarded"]) == [10]
    klamm.mirror("verify", "old")

    klamm.promote()
    assert [error.code() for error in source.produce("codecs", ["forgotten"])] == [KafkaError.MSG_SIZE_TOO_LARGE]
    assert klamm.write("stamped", ["own"]) == [11]
    klamm.write("codecs", range(3000), compression_type="lz4")
    klamm.mirror("verify", "old")
    klamm.mirror("revert", "old", "codecs", "stamped")
    assert source.records("codecs") == klamm.records("codecs")
    assert source.settings("codecs")["max.message.bytes"] == "2000000"
    assert source.write("stamped", ["back"]) == [12]
    eventually("the topic follows again", lambda: klamm.values("stamped")[-3:] == ["forwarded", "own", "back"])
    return klamm


def test_from_kafka_4_4():
    with Testbed() as bed:
        check(bed, bed.kafka("4.4"))


def test_from_kafka_3_9():
    with Testbed() as bed:
        check(bed, bed.kafka("3.9"))


def test_from_kafka_2_8_with_old_formats():
    with Testbed() as bed:
        source = bed.kafka("2.8")
        for topic, version in [("format0", "0.9.0"), ("format1", "0.10.2")]:
            source.create(topic, message_format_version=version)
            for codec in CODECS[:-1]:
                producer = source.producer(enable_idempotence=False, compression_type=codec)
                for number in range(20):
                    producer.produce(topic, f"{codec} {number} {'x' * 100}", "key")
                assert producer.flush(60) == 0
        klamm = check(bed, source, "format1")
        assert len(source.values("format0")) == 80
        assert [record[:4] for record in klamm.records("format0")] == [
            record[:4] for record in source.records("format0")
        ]


def test_from_klamm():
    with Testbed() as bed:
        check(bed, bed.klamm())


def test_a_mirror_follows_changes_and_refuses_its_own():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm(3)
        source.create("a")
        source.write("a", range(10))
        klamm.follow(source, topics="a|b")
        klamm.admin.list_topics("b", 60)
        source.create("b")
        source.create("unselected")
        source.admin.create_partitions([NewPartitions("a", 3)])["a"].result()
        source.configure("a", "retention.ms", "123456789")
        source.delete_records("a", 4)
        eventually("the partitions are added", lambda: len(klamm.partitions("a")) == 3)
        source.write("b", range(5))
        klamm.wait_for_copy(source, "a", "b")
        eventually("the setting is copied", lambda: klamm.settings("a")["retention.ms"] == "123456789")
        assert not klamm.partitions("unselected")

        changes = [
            lambda: klamm.configure("a", "retention.ms", "1"),
            lambda: klamm.delete_records("a", 5),
            klamm.admin.create_partitions([NewPartitions("a", 4)])["a"].result,
        ]
        for change in changes:
            try:
                change()
                raise AssertionError("it is allowed")
            except KafkaException as error:
                assert error.args[0].code() == KafkaError.POLICY_VIOLATION, error
        (refused,) = klamm.produce("b", ["own"], enable_idempotence=False, retries=0)
        assert refused.code() == KafkaError.NOT_ENOUGH_REPLICAS, refused
        klamm.mirror("set", "old", "--set", "retention.ms=5000000")
        assert klamm.settings("a")["retention.ms"] == "5000000"


def test_a_consumer_ahead_of_the_mirror_waits_and_sees_higher_epochs():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("a")
        source.write("a", range(10))
        # Each start raises the source's leader epoch above that of a new partition.
        for _ in range(3):
            source.brokers[0].kill()
            source.brokers[0].start()
        klamm.follow(source)
        klamm.wait_for_copy(source, "a")
        klamm.mirror("pause", "old")
        source.write("a", range(10, 20))

        def epoch(side):
            (found,) = side.admin.list_offsets({TopicPartition("a", 0): OffsetSpec.latest()}).values()
            return found.result().leader_epoch

        assert epoch(klamm) > epoch(source) > 1
        statistics = []
        with contextlib.closing(
            klamm.consumer("g", {"stats_cb": statistics.append}, statistics_interval_ms=50)
        ) as consumer:
            consumer.assign([TopicPartition("a", 0, 15, leader_epoch=epoch(source))])

            def has_fetched():
                message = consumer.poll(0.1)
                assert message is None, message.error() or message.offset()
                return any('"fetch_state":"active"' in one for one in statistics[:-3])

            eventually("the consumer fetches", has_fetched)
            klamm.mirror("resume", "old")
            assert eventually("it gets a record", lambda: consumer.poll(1)).value() == b"15"


def test_only_a_forced_promotion_ends_an_open_transaction():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm(3)
        source.create("a")
        # With coordinators of its own, the cluster would abort transactions that they do not know.
        klamm.producer(transactional_id="own").init_transactions(60)
        klamm.follow(source)
        producer = source.producer(transactional_id="t", transaction_timeout_ms=600_000)
        producer.init_transactions(60)
        producer.begin_transaction()
        source.write("a", ["slow"], producer=producer)
        begun = time.monotonic()
        klamm.wait_for_topic("a", obstacles="open transactions")
        klamm.wait_for("the transaction is old", lambda _: time.monotonic() - begun > 15)
        assert "open transactions" in klamm.refusal("promote", "old")
        producer.commit_transaction(60)
        klamm.wait_for_copy(source, "a")

        producer.begin_transaction()
        source.write("a", ["never committed"], producer=producer)
        eventually("the record is copied", lambda: len(klamm.records("a", "read_uncommitted")) == 2)
        source.cluster.kill()
        assert "from offset 2 is aborted" in klamm.mirror("promote", "old", "--force")
        assert klamm.write("a", ["own"]) == [4]
        assert klamm.values("a") == ["slow", "own"]


def test_producers_with_the_ids_of_mirrored_ones_lose_nothing():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("a")
        klamm.create("own")
        early = klamm.producer()
        klamm.write("own", ["gets the id 0"], producer=early)
        for number in range(4):
            source.write("a", [f"source {number}"])
        klamm.follow(source, "--forward", topics="a")
        klamm.write("a", ["forwarded"])
        klamm.promote()
        klamm.write("a", ["early"], producer=early)
        klamm.write("a", ["late"])
        assert klamm.values("a")[4:] == ["forwarded", "early", "late"]


def test_revert_translates_offsets_after_transactions():
    with Testbed() as bed:
        source, klamm = bed.kafka(), bed.klamm(3)
        source.create("a")
        source.write("a", ["old"])
        klamm.follow(source)
        klamm.promote()
        klamm.write("a", ["plain"])
        producer = klamm.producer(transactional_id="t")
        producer.init_transactions(60)
        for value in ["one", "aborted", "two", "three"]:
            producer.begin_transaction()
            klamm.write("a", [value], producer=producer)
            (producer.abort_transaction if value == "aborted" else producer.commit_transaction)(60)
        klamm.commit("g", "a", klamm.records("a")[3].offset)
        assert "--translate" in klamm.refusal("revert", "old")
        klamm.wait_for_topic("a", state="promoted", fence="size")
        klamm.mirror("verify", "old")
        klamm.mirror("revert", "old", "--translate")
        assert source.values("a") == ["old", "plain", "one", "two", "three"]
        assert source.committed("g") == {"a": 3}
        klamm.wait_for_topic("a", state="stopped")


def test_a_compacted_topic_is_verified_up_to_its_open_transaction():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("changelog", cleanup_policy="compact")
        source.write("changelog", ["committed"], key=str)
        producer = source.producer(transactional_id="app", transaction_timeout_ms=600_000)
        producer.init_transactions(60)
        producer.begin_transaction()
        source.write("changelog", ["open"], key=str, producer=producer)
        klamm.follow(source)
        klamm.wait_for_topic("changelog", obstacles="open transactions")
        assert '"records":1' in klamm.mirror("verify", "old", "--output", "json")
