"""Without a bucket, a directory that all brokers share can be the archive, and a query engine reads its files."""

from harness import records

PARTITIONS = 3


def test_a_shared_directory_can_be_the_archive(world):
    count = world.either(30_000, 1_000_000)
    store = world.shared_directory()
    cluster = world.cluster(store)
    cluster.create("orders", PARTITIONS, klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "orders", range(count), PARTITIONS)
    cluster.wait_for_rows("orders", count)
    rows, offsets, ids = world.duckdb(cluster, store, "orders").one(
        "SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)), sum((value->>'id')::BIGINT) FROM {table}"
    )
    assert (rows, offsets, ids) == (count, count, count * (count - 1) // 2), f"{rows} {offsets} {ids}"
    return f"{rows} rows, each once, with the sum {ids}"
