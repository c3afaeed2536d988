"""Spark, Trino, DuckDB and pyiceberg find each row once while brokers are killed, a REST catalogue loses responses,
files are merged, and Spark deletes rows.

The catalogue is Iceberg's own, which renumbers the fields of the tables that it creates."""

import time
from concurrent.futures import ThreadPoolExecutor

from bed import java, lake
from harness import records
from runner.programs import eventually

PARTITIONS = 6
RATE = 1000
ROWS = "SELECT count(*) AS n, count(DISTINCT id) AS ids, sum(id) AS total FROM {table}"


def test_four_engines_find_each_row_once_despite_faults(world):
    store = world.bucket()
    catalog = world.rest_catalog(store)
    cluster = world.cluster(store, size=3, **catalog.settings())
    cluster.klamm("topic", "create", "orders", "--partitions", PARTITIONS)
    orders = Orders(cluster)
    orders.add(600)
    small = f"klamm.table.merge.bytes={lake.SMALL_FILES['klamm_table_merge_bytes']}"
    cluster.klamm("table", "create", "orders", "--catalog", "rest:lake", "--flush", "1s", "-c", small)
    cluster.wait_for_rows("orders", 600)
    spark = world.spark()
    deleted = delete_during_merge(spark, store, catalog, orders)

    def is_merged():
        files = lake.served(cluster, store).load_table("klamm.orders").inspect.data_files()
        return sum(files["record_count"].to_pylist()) == orders.count - len(deleted)

    cluster.wait_for_rows("orders", orders.count)
    eventually("the deleted rows are merged away", is_merged)

    catalog.lose_responses(0.3)
    kills = kill_leaders(orders, world.either(30, 600))
    losses = catalog.lose_responses(0)
    assert losses
    catalog.kill()
    orders.add(60)
    lake.wait_for_trouble(cluster, "orders", "the catalogue does not answer")
    catalog.start()
    cluster.wait_for_rows("orders", orders.count)

    kept = sorted(set(range(orders.count)) - deleted)
    expected = [(len(kept), len(kept), sum(kept))]
    lake.assert_same(
        lake.numbers(lake.served(cluster, store).load_table("klamm.orders"), PARTITIONS), kept, "pyiceberg"
    )
    assert world.duckdb(cluster, store, "orders").rows(ROWS) == expected
    spark.configure("klamm", java.file_io(store))
    assert len(spark.script(cluster.klamm("table", "ddl", "orders", "--engine", "spark", "--latest"))) == 0
    assert spark.rows(ROWS.format(table="klamm.klamm.orders")) == expected
    assert spark.rows("SELECT count(*), min(id) FROM orders_latest") == [(1000, orders.count - 1000)]
    spark.kill()
    trino = world.trino(store, cluster.klamm("table", "ddl", "orders", "--engine", "trino"))
    assert trino.rows(ROWS.format(table="klamm.klamm.orders")) == expected
    return f"four engines find {len(kept)} rows after {kills} kills and {losses} lost responses"


class Orders:
    """The topic, and the number of its records."""

    def __init__(self, cluster):
        self.cluster, self.count = cluster, 0

    def add(self, count):
        numbers = range(self.count, self.count + count)
        records.produce(self.cluster, "orders", records.paced(numbers, RATE), PARTITIONS)
        self.count += count


def delete_during_merge(spark, store, catalog, orders):
    """Deletes some rows before a merge reads their files, and others just before it commits. Returns their ids."""
    remote = {"": "org.apache.iceberg.spark.SparkCatalog", "type": "rest", "uri": catalog.url, "cache-enabled": "false"}
    spark.configure("remote", remote | {"credential": java.CREDENTIAL} | java.file_io(store))
    # Spark writes files with the positions of deleted rows, and leaves the files of the rows as they are.
    spark.rows("ALTER TABLE remote.lake.orders SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')")
    spark.rows("DELETE FROM remote.lake.orders WHERE id % 7 = 0")
    catalog.hold_merges()

    def is_merging():
        orders.add(PARTITIONS)
        return catalog.has_seen_merge()

    eventually("a merge waits for its commit", is_merging, 120)
    spark.rows("DELETE FROM remote.lake.orders WHERE id < 600 AND id % 7 = 1")
    return {number for number in range(600) if number % 7 <= 1}


def kill_leaders(orders, seconds):
    """Returns the number of kills."""
    cluster, kills = orders.cluster, 0
    with ThreadPoolExecutor() as pool:
        producing = pool.submit(orders.add, seconds * RATE)
        while not producing.done():
            time.sleep(10)
            leader = cluster.leader("orders", kills % PARTITIONS)
            leader.kill()
            cluster.leader("orders", kills % PARTITIONS, other_than=leader)
            leader.start()
            kills += 1
    producing.result()
    return kills
