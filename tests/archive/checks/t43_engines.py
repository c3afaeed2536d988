"""Spark, Trino, DuckDB and pyiceberg find each row once while brokers are killed, a REST catalogue loses responses,
files are merged, and Spark deletes rows."""

import time
from concurrent.futures import ThreadPoolExecutor

from bed import java, lake, records

PARTITIONS = 6
RATE = 1000
DELETED = range(0, 600, 7)
ROWS = "SELECT count(*) AS n, count(DISTINCT id) AS ids, sum(id) AS total FROM {table}"


def check(world):
    count = world.either(60, 600) * RATE
    store = world.bucket()
    catalog = world.rest_catalog(store)
    cluster = world.cluster(store, size=3, **catalog.settings())
    cluster.klamm("topic", "create", "orders", "--partitions", PARTITIONS)
    records.produce(cluster, "orders", range(600), PARTITIONS)
    small = f"klamm.table.merge.bytes={lake.SMALL_FILES['klamm_table_merge_bytes']}"
    cluster.klamm("table", "create", "orders", "--catalog", "rest:lake", "--flush", "1s", "-c", small)
    cluster.wait_for_rows("orders", 600)
    spark = world.spark()
    remote = {"": "org.apache.iceberg.spark.SparkCatalog", "type": "rest", "uri": catalog.url, "cache-enabled": "false"}
    spark.configure("remote", remote | {"credential": java.CREDENTIAL} | java.file_io(store))
    # Spark writes files with the positions of deleted rows, which merges have to apply.
    spark.rows("ALTER TABLE remote.lake.orders SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')")
    spark.rows("DELETE FROM remote.lake.orders WHERE id < 600 AND id % 7 = 0")

    catalog.lose_responses(0.3)
    with ThreadPoolExecutor() as pool:
        producing = pool.submit(records.produce, cluster, "orders", records.paced(range(600, count), RATE), PARTITIONS)
        kills = 0
        while not producing.done():
            time.sleep(10)
            leader = cluster.leader("orders", kills % PARTITIONS)
            leader.kill()
            cluster.leader("orders", kills % PARTITIONS, other_than=leader)
            leader.start()
            kills += 1
    producing.result()
    losses = catalog.lose_responses(0)
    assert losses

    catalog.kill()
    records.produce(cluster, "orders", range(count, count + 60), PARTITIONS)
    lake.wait_for_trouble(cluster, "orders", "the catalogue does not answer")
    catalog.start()
    kept = sorted(set(range(count + 60)) - set(DELETED))
    cluster.wait_for_rows("orders", count + 60)
    table = lake.served(cluster, store).load_table("klamm.orders")
    stored = sum(table.inspect.data_files()["record_count"].to_pylist())
    assert stored == len(kept), "the deleted rows are not merged away"

    expected = [(len(kept), len(kept), sum(kept))]
    lake.assert_same(lake.numbers(table, PARTITIONS), kept, "pyiceberg")
    assert world.duckdb(cluster, store, "orders").rows(ROWS) == expected
    spark.configure("klamm", java.file_io(store))
    assert len(spark.script(cluster.klamm("table", "ddl", "orders", "--engine", "spark", "--latest"))) == 0
    assert spark.rows(ROWS.format(table="klamm.klamm.orders")) == expected
    assert spark.rows("SELECT count(*), min(id) FROM orders_latest") == [(1000, count + 60 - 1000)]
    spark.kill()
    trino = world.trino(store, cluster.klamm("table", "ddl", "orders", "--engine", "trino"))
    assert trino.rows(ROWS.format(table="klamm.klamm.orders")) == expected
    return f"four engines find {len(kept)} rows after {kills} kills and {losses} lost responses"
