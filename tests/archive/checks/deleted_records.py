"""What DeleteRecords has removed meets erasure and `undelete`."""

import shutil
import time
from pathlib import Path

from confluent_kafka import TopicPartition

from bed import release, traces
from harness import records
from runner.programs import eventually

DISK_MEBIBYTES = 300
DELETE_DELAY_SECONDS = 4


def value(number):
    return "private" if number == 123 else "public" * 200


def test_an_erasure_reaches_segments_that_only_followers_still_have(world):
    store = world.shared_directory()
    cluster = world.cluster(store, size=3, disk_mebibytes=DISK_MEBIBYTES, log_retention_check_interval_ms=3_600_000)
    cluster.create("orders", segment_bytes=1 << 20)
    records.produce(cluster, "orders", range(3000), value=value)
    cluster.wait_until_archived("orders", 3000)
    delete_records(cluster, "orders", 5)
    leader = cluster.leader("orders")
    followers = [disk_of(broker) for broker in cluster.brokers if broker is not leader]

    # Above 80 %, a replica drops its archived segments by itself.
    usage = shutil.disk_usage(disk_of(leader))
    (disk_of(leader) / "filler").write_bytes(bytes(usage.free - usage.total * 15 // 100))
    eventually("the leader has dropped the segment", lambda: not traces.files_with(["private"], disk_of(leader)))
    assert traces.files_with(["private"], *followers)

    cluster.klamm("erase", "orders", "--key", records.key(123), "--yes")
    eventually("no follower has the record", lambda: not traces.files_with(["private"], *followers), 20)


def test_a_topic_that_was_deleted_right_after_its_first_records_is_restored_readably(world):
    store = world.shared_directory()
    cluster = world.cluster(store, klamm_archive_delete_delay_ms=1000 * DELETE_DELAY_SECONDS)
    cluster.create("orders")
    for first in (0, 100):
        records.produce(cluster, "orders", range(first, first + 100))
        cluster.wait_until_archived("orders", first + 100)
    # The manifest is written only every ten seconds, so it keeps what it lists now until the topic is deleted.
    eventually("the manifest lists both objects", lambda: any(b"200" in head.read_bytes() for head in heads(store)))
    delete_records(cluster, "orders", 150)
    time.sleep(DELETE_DELAY_SECONDS / 2)
    cluster.klamm("topic", "delete", "orders")
    # Nothing shows that the objects were left alone.
    time.sleep(DELETE_DELAY_SECONDS)
    eventually("the topic is restored", lambda: cluster.try_klamm("undelete", "orders").returncode == 0)
    offsets = [record.offset() for record in records.consume_all(cluster, "orders")]
    assert offsets[-50:] == list(range(150, 200))


def delete_records(cluster, topic, before):
    admin = release.client(cluster)
    for deletion in admin.delete_records([TopicPartition(topic, 0, before)]).values():
        deletion.result()


def heads(store):
    return store.directory.rglob("head*")


def disk_of(broker):
    """Its log directory, which is mounted only for its process."""
    return Path(f"/proc/{broker.process.pid}/root{broker.directory}/data")
