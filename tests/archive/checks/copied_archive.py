"""Tables and consumers continue after a recovery from a replica of the archive, which lags and has another name."""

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
    assert "the copy of the archive lacked some of its files" in new.recover()
    records.produce(new, "orders", range(1000, 1100), PARTITIONS)
    has_rows(world, new, replica, range(1100))
    new.klamm("table", "rebuild", "orders", "--yes")
    new.klamm("archive", "verify", "orders")
    new.klamm("erase", "orders", "--offsets", "-", "--yes", stdin="0,0\n")
    has_rows(world, new, replica, range(1, 1100))
    return "the table has each row once, although the replica lacked a file"


def test_consumers_continue_after_an_object_that_the_replica_lacks(world):
    store = world.shared_directory()
    old = world.cluster(store)
    old.create("orders", 1, **lake.ICEBERG)
    for first in range(0, 300, 100):
        records.produce(old, "orders", range(first, first + 100), 1)
        old.wait_until_caught_up("orders")

    def is_published():
        return any('"end":300' in head.read_text().replace(" ", "") for head in store.directory.rglob("head.json"))

    eventually("the manifest names all objects", is_published)
    old.kill()
    (lacking,) = store.directory.rglob(f"{100:020}-*.log")
    lost = range(100, int(lacking.name.split("-")[1]))
    lacking.unlink()

    new = world.cluster(store)
    assert f"lacks the records of orders-0 from offset 100 to {lost[-1]}" in new.recover()
    offsets = [message.offset() for message in records.consume_all(new, "orders", 0)]
    assert offsets == [offset for offset in range(300) if offset not in lost]
    return f"a consumer skips the {len(lost)} records that the replica lacks"


def test_a_partition_is_restored_although_the_list_of_topics_is_older(world):
    store = world.shared_directory()
    old = world.cluster(store)
    old.create("orders")
    topic_list = store.directory / "cluster/topics.json"
    eventually("the topic is listed", lambda: topic_list.exists() and "orders" in topic_list.read_text())
    older_list = topic_list.read_bytes()
    old.klamm("topic", "partitions", "orders", PARTITIONS)
    records.produce(old, "orders", range(100), PARTITIONS)
    old.wait_until_archived("orders", 100)
    eventually("both partitions have a manifest", lambda: len(list(store.directory.rglob("head.json"))) == PARTITIONS)
    old.kill()
    topic_list.write_bytes(older_list)

    new = world.cluster(store)
    assert "orders gets 2 partitions" in new.recover()
    assert len(records.consume_all(new, "orders", 1)) == 50
    return "the added partition has its records"


def has_rows(world, cluster, store, numbers):
    def found():
        return lake.numbers(lake.served(cluster, store).load_table("klamm.orders"), PARTITIONS)

    eventually("the table has the rows", lambda: len(found()) >= len(numbers))
    lake.assert_same(found(), numbers, "pyiceberg")
    assert world.duckdb(cluster, store, "orders").one("SELECT count(*) FROM {table}") == (len(numbers),)
