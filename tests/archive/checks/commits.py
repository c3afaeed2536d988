"""An Iceberg table has each record once while leaders are killed, the store loses responses and files are merged. Its
readers never see a row twice."""

from concurrent.futures import ThreadPoolExecutor

from bed import lake
from bed.audit import audit
from harness import records
from runner.programs import eventually

PARTITIONS = 12
RATE = 200
ROUND_SECONDS = 6


def test_each_record_is_committed_once_despite_kills_and_merges(world):
    store = world.bucket()
    cluster = world.cluster(store, size=3, klamm_archive_delete_delay_ms=20_000)
    cluster.create("orders", PARTITIONS, segment_bytes=1 << 20, **lake.ICEBERG, **lake.SMALL_FILES)
    records.produce(cluster, "orders", range(PARTITIONS), PARTITIONS, records.noise)
    cluster.wait_for_rows("orders", PARTITIONS)
    duckdb = world.duckdb(cluster, store, "orders")
    location = lake.served(cluster, store).load_table("klamm.orders").location()
    kills, seen, count = world.either(6, 100), PARTITIONS, PARTITIONS

    def produce():
        nonlocal count
        numbers = range(count, count := count + RATE * ROUND_SECONDS)
        records.produce(cluster, "orders", records.paced(numbers, RATE), PARTITIONS, records.noise)

    def has_grown():
        nonlocal seen
        # The table's folder is enough to read it.
        query = f"SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)) FROM iceberg_scan('{location}')"
        ((rows, different),) = duckdb.ask(query)
        assert rows == different >= seen, f"{rows} rows for {different} records, after {seen}"
        before, seen = seen, rows
        return rows > before

    with ThreadPoolExecutor() as pool, store.proxy.losing_answers(0.05):
        for nth in range(kills):
            if nth == kills // 2:
                eventually("files are merged", lambda: duckdb.files("iceberg/**/r*.parquet") or produce(), 240)
            producing = pool.submit(produce)
            # Kills at fixed intervals would leave a busy machine no time to commit.
            eventually("a leader has committed", has_grown, 120)
            leader = cluster.leader("orders", nth % PARTITIONS)
            leader.kill()
            has_grown()
            cluster.leader("orders", nth % PARTITIONS, other_than=leader)
            leader.start()
            producing.result()
    audit(world, cluster, store, "orders", count, PARTITIONS, records.noise)
    table = lake.served(cluster, store).load_table("klamm.orders")
    lake.assert_same(lake.numbers(table, PARTITIONS), range(count), "pyiceberg")
    return f"{count} records, each once, in {len(table.inspect.files())} files after {kills} kills"
