"""Records from Kafka's console producer are in the bucket within a minute, each exactly once, for DuckDB and Trino."""

import time

from harness import kafka, records

PARTITIONS = 6
QUERY = (
    "SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)), min(kafka_offset), "
    "sum(CAST({id} AS bigint)) FROM {{table}}"
)


def test_records_reach_the_bucket_once_within_a_minute(world):
    count = world.either(20_000, 1_000_000)
    store = world.bucket()
    cluster = world.cluster(store)
    cluster.create("orders", PARTITIONS, klamm_table_enable="true", klamm_table_flush_ms=10_000)
    lines = "".join(records.value(number) + "\n" for number in range(count))
    kafka.run(
        "org.apache.kafka.tools.ConsoleProducer",
        *["--bootstrap-server", cluster.addresses, "--topic", "orders"],
        standard_input=lines,
    )
    acknowledged = time.monotonic()
    cluster.wait_for_rows("orders", count)
    waited = time.monotonic() - acknowledged
    assert waited < 60, f"the last rows came after {waited:.0f} s"
    expected = (count, count, 0, count * (count - 1) // 2)
    duckdb = world.duckdb(cluster, store, "orders").one(QUERY.format(id="value->>'id'"))
    assert duckdb == expected, f"DuckDB sees {duckdb}, not {expected}"
    engines = "DuckDB"
    if world.either(False, True):
        trino = world.trino(store)
        trino.define(cluster, "orders")
        (seen,) = trino.rows(QUERY.format(id="json_extract_scalar(value, '$.id')").format(table="orders"))
        assert seen == expected, f"Trino sees {seen}, not {expected}"
        engines += " and Trino"
    return f"{count} records, each once by {engines}, the last {waited:.1f} s after they were acknowledged"
