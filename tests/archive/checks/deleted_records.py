"""Deletions from disks and from the archive meet erasure, `undelete`, recovery and moves."""

import json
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
    # The next regular manifest is due only ten seconds after this one, when the topic is gone.
    eventually("the manifest lists both objects", lambda: manifest_end(store) == 200)
    delete_records(cluster, "orders", 150)
    time.sleep(DELETE_DELAY_SECONDS / 2)
    cluster.klamm("topic", "delete", "orders")
    # Nothing shows that the objects were left alone.
    time.sleep(DELETE_DELAY_SECONDS)
    eventually("the topic is restored", lambda: cluster.try_klamm("undelete", "orders").returncode == 0)
    read = records.consume(cluster, "orders", 0, 50, 20, **{"auto.offset.reset": "earliest"})
    assert [record.offset() for record in read] == list(range(150, 200))


def test_a_recovery_finds_the_objects_behind_records_that_were_deleted_before_they_were_archived(world):
    store = world.shared_directory()
    old = world.cluster(store)
    old.create("orders")
    records.produce(old, "orders", range(100))
    # The next regular manifest is due only ten seconds after this one, when the cluster is gone.
    eventually("the manifest lists the first records", lambda: manifest_end(store) == 100)
    old.klamm("config", "set", "topic", "orders", "remote.log.copy.disable=true")
    records.produce(old, "orders", range(100, 200))
    delete_records(old, "orders", 200)
    old.klamm("config", "set", "topic", "orders", "remote.log.copy.disable=false")
    records.produce(old, "orders", range(200, 300))
    old.wait_until_archived("orders", 300)
    old.kill()

    new = world.cluster(store)
    new.klamm("recover")
    read = records.consume(new, "orders", 0, 100, 20, **{"auto.offset.reset": "earliest"})
    assert [record.offset() for record in read] == list(range(200, 300))


def test_an_archive_that_is_switched_off_is_deleted_although_its_leader_moves(world):
    store = world.shared_directory()
    cluster = world.cluster(store, size=2, klamm_archive_delete_delay_ms=3000 * DELETE_DELAY_SECONDS)
    cluster.klamm("topic", "create", "orders", "--replication-factor", 1, "-c", "remote.storage.enable=true")
    records.produce(cluster, "orders", range(200), value=value)
    eventually("the manifest is written", lambda: manifest_end(store) == 200)
    admin = release.client(cluster)
    leader = admin.list_topics("orders", 10).topics["orders"].partitions[0].leader
    switches = ["remote.storage.enable=false", "remote.log.delete.on.disable=true"]
    cluster.klamm("config", "set", "topic", "orders", *switches)
    eventually("the deletion has begun", lambda: manifest_end(store) != 200)
    cluster.klamm("reassign", "orders", "--to", 2 if leader == 1 else 1)
    eventually("the objects are gone", lambda: not traces.files_with(["private"], store.directory), 30)


def delete_records(cluster, topic, before):
    admin = release.client(cluster)
    for deletion in admin.delete_records([TopicPartition(topic, 0, before)]).values():
        deletion.result()


def manifest_end(store):
    """The offset up to which the manifest of the only partition lists objects."""
    try:
        return json.loads(next(store.directory.rglob("head.json")).read_text())["end"]
    except StopIteration, FileNotFoundError:
        return None


def disk_of(broker):
    """Its log directory, which is mounted only for its process."""
    return Path(f"/proc/{broker.process.pid}/root{broker.directory}/data")
