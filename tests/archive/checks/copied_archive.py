"""An Iceberg table continues after a recovery from a replica of the archive, which lags and has another name."""

import shutil

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 2


def test_a_table_continues_after_a_recovery_from_a_replica(world):
    original = world.shared_directory("original")
    old = world.cluster(original)
    old.create("orders", PARTITIONS, **lake.ICEBERG)
    records.produce(old, "orders", range(500), PARTITIONS)
    old.wait_until_caught_up("orders")
    replicated = set(original.directory.rglob("*.parquet"))
    records.produce(old, "orders", range(500, 1000), PARTITIONS)
    old.wait_until_caught_up("orders")
    old.kill()
    min(set(original.directory.rglob("*.parquet")) - replicated).unlink()
    replica = world.shared_directory("replica")
    shutil.move(original.directory, replica.directory)

    new = world.cluster(replica)
    assert "the copy of the archive lacked some of its files" in new.klamm("recover", "--force")
    records.produce(new, "orders", range(1000, 1100), PARTITIONS)
    has_rows(world, new, replica, range(1100))
    new.klamm("table", "rebuild", "orders", "--yes")
    new.klamm("archive", "verify", "orders")
    new.klamm("erase", "orders", "--offsets", "-", "--yes", stdin="0,0\n")
    has_rows(world, new, replica, range(1, 1100))
    return "the table has each row once, although the replica lacked a file"


def has_rows(world, cluster, store, numbers):
    def found():
        return lake.numbers(lake.served(cluster, store).load_table("klamm.orders"), PARTITIONS)

    eventually("the table has the rows", lambda: len(found()) >= len(numbers))
    lake.assert_same(found(), numbers, "pyiceberg")
    assert world.duckdb(cluster, store, "orders").one("SELECT count(*) FROM {table}") == (len(numbers),)
