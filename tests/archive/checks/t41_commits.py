"""An Iceberg table has each record once while leaders are killed, the store loses responses and files are merged. Its
readers never see a row twice."""

import time
from concurrent.futures import ThreadPoolExecutor

from bed import lake, records
from bed.audit import audit

PARTITIONS = 12
RATE = 1000
ROUND_SECONDS = 6


def check(world):
    store = world.bucket()
    cluster = world.cluster(store, size=3, klamm_archive_delete_delay_ms=20_000)
    cluster.create("orders", PARTITIONS, segment_bytes=1 << 20, **lake.ICEBERG, **lake.SMALL_FILES)
    records.produce(cluster, "orders", range(PARTITIONS), PARTITIONS)
    cluster.wait_for_rows("orders", PARTITIONS)
    duckdb = world.duckdb(cluster, store, "orders")
    location = lake.served(cluster, store).load_table("klamm.orders").location()
    kills, seen, count = 0, 0, PARTITIONS
    with ThreadPoolExecutor() as pool, store.proxy.losing_answers(0.05):
        while kills < world.either(6, 100) or not duckdb.files("iceberg/**/r*.parquet"):
            assert kills < world.either(40, 200), "nothing is merged"
            numbers = range(count, count := count + RATE * ROUND_SECONDS)
            producing = pool.submit(records.produce, cluster, "orders", records.paced(numbers, RATE), PARTITIONS)
            time.sleep(ROUND_SECONDS / 2)
            leader = cluster.leader("orders", kills % PARTITIONS)
            leader.kill()
            # The table's folder is enough to read it.
            query = f"SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)) FROM iceberg_scan('{location}')"
            ((rows, different),) = duckdb.ask(query)
            assert rows == different >= seen, f"{rows} rows for {different} records, after {seen}"
            cluster.leader("orders", kills % PARTITIONS, other_than=leader)
            leader.start()
            producing.result()
            kills, seen = kills + 1, rows
    audit(world, cluster, store, "orders", count, PARTITIONS)
    table = lake.served(cluster, store).load_table("klamm.orders")
    lake.assert_same(lake.numbers(table, PARTITIONS), range(count), "pyiceberg")
    return f"{count} records, each once, in {len(table.inspect.files())} files after {kills} kills"
