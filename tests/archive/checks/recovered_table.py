"""An Iceberg table has each of the topic's records after the loss of all disks, and keeps the rows of lost ones. After
a restore from a backup, it has exactly the topic's records."""

import json
import shutil

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 2


def test_a_table_continues_after_a_recovery_or_a_restore(world):
    # The table is ahead of the archived log when the disks are lost, or behind it.
    after_recovery(world, "ahead", archive_ms=3_600_000, flush_ms=1000)
    after_recovery(world, "behind", archive_ms=1000, flush_ms=3_600_000)
    after_backup(world)
    return "the table has the topic's records after two recoveries and a restore"


def after_recovery(world, name, archive_ms, flush_ms):
    store = world.shared_directory(name)
    old = world.cluster(store)
    old.create("orders", PARTITIONS, **lake.ICEBERG)
    records.produce(old, "orders", range(1000), PARTITIONS)
    old.wait_until_caught_up("orders")
    set_intervals(old, archive_ms, flush_ms)
    records.produce(old, "orders", range(1000, 2000), PARTITIONS)
    (old.wait_for_rows if name == "ahead" else old.wait_until_archived)("orders", 2000)
    old.kill()

    new = world.cluster(store)
    new.klamm("recover", "--force")
    set_intervals(new, 1000, 1000)
    records.produce(new, "orders", range(5000, 5100), PARTITIONS)
    has_the_records(world, new, store, lost=range(1000, 2000) if name == "ahead" else ())


def after_backup(world):
    store = world.shared_directory("backup")
    cluster = world.cluster(store)
    (broker,) = cluster.brokers
    cluster.create("orders", PARTITIONS, **lake.ICEBERG)
    records.produce(cluster, "orders", range(1000), PARTITIONS)
    cluster.wait_until_caught_up("orders")
    set_intervals(cluster, 3_600_000, 1000)
    cluster.stop()
    shutil.copytree(broker.directory / "data", broker.directory / "backup")
    broker.start()
    records.produce(cluster, "orders", range(1000, 2000), PARTITIONS)
    cluster.wait_for_rows("orders", 2000)
    cluster.stop()
    shutil.rmtree(broker.directory / "data")
    (broker.directory / "backup").rename(broker.directory / "data")
    broker.start()
    keep_disks = ["recover", "--keep-disks", "--accept-loss"]
    eventually("the archive follows the disks", lambda: cluster.try_klamm(*keep_disks).returncode == 0)
    set_intervals(cluster, 1000, 1000)
    records.produce(cluster, "orders", range(5000, 5100), PARTITIONS)
    has_the_records(world, cluster, store)


def set_intervals(cluster, archive_ms, flush_ms):
    cluster.klamm("config", "set", "broker", cluster.told()[0]["broker"], f"klamm.archive.interval.ms={archive_ms}")
    cluster.klamm("config", "set", "topic", "orders", f"klamm.table.flush.ms={flush_ms}")


def has_the_records(world, cluster, store, lost=()):
    cluster.wait_until_caught_up("orders")
    kept = [
        (partition, message.offset(), json.loads(message.value())["id"])
        for partition in range(PARTITIONS)
        for message in records.consume_all(cluster, "orders", partition)
    ]
    expected = sorted(kept + [(number % PARTITIONS, number // PARTITIONS, number) for number in lost])
    query = "SELECT kafka_partition, kafka_offset, (value->>'id')::BIGINT FROM {table} ORDER BY ALL"
    lake.assert_same(world.duckdb(cluster, store, "orders").rows(query), expected, "DuckDB")
    eventually("the archive is whole", lambda: cluster.try_klamm("archive", "verify", "orders").returncode == 0)
