"""Queries can select rows by their folder, and old rows stay in the table when new ones are written elsewhere."""

import json

from harness import records

KINDS = ["plain", "a/b", "urn:dev:1=x", "50%", "it's", None]
NO_KIND = "kind IS NULL OR kind = '__HIVE_DEFAULT_PARTITION__'"
BY_KIND = "by-kind/kind=!{partitionKeyFromQuery:kind}/dt=!{timestamp:yyyy-MM-dd}/"
BY_HOUR = "by-hour/!{timestamp:yyyy/MM/dd/HH}/"


def test_queries_can_select_rows_by_folder(world):
    store = world.bucket()
    cluster = world.cluster(store)
    trino = world.trino(store) if world.either(False, True) else None
    for topic, prefix in [("kinds", BY_KIND), ("hours", BY_HOUR)]:
        cluster.create(topic, klamm_table_enable="true", klamm_table_flush_ms=1000, klamm_table_prefix=prefix)
        records.produce(cluster, topic, range(len(KINDS)), value=value)
        cluster.wait_for_rows(topic, len(KINDS))
        if trino:
            trino.define(cluster, topic)

    # Only Trino is tested here: DuckDB needs encoded listings, which versitygw does not support. `--test engines` tests
    # DuckDB.
    for number, kind in enumerate(KINDS if trino else []):
        found = trino.rows(f"SELECT kafka_offset FROM kinds WHERE {condition(kind)}")
        assert found == [(number,)], f"Trino finds {found} for {kind}, not {number}"

    # Change the prefix, so that the table has both kinds of folders.
    cluster.klamm("config", "set", "topic", "hours", "klamm.table.prefix=later/dt=!{timestamp:yyyy-MM-dd}/")
    records.produce(cluster, "hours", range(len(KINDS)), value=value)
    cluster.wait_for_rows("hours", 2 * len(KINDS))
    count = "SELECT count(*), count(DISTINCT kafka_offset) FROM {table}"
    found = {"DuckDB": world.duckdb(cluster, store, "hours").rows(count)}
    if trino:
        trino.rows("DROP TABLE hours")
        trino.define(cluster, "hours")
        found["Trino"] = trino.rows(count.format(table="hours"))
    for engine, rows in found.items():
        assert rows == [(2 * len(KINDS),) * 2], f"{engine} finds {rows} after a new prefix"
    return f"rows under two prefixes of a table are read by {' and '.join(found)}"


def value(number):
    kind = KINDS[number]
    return json.dumps({"id": number} if kind is None else {"id": number, "kind": kind})


def condition(kind):
    return NO_KIND if kind is None else "kind = '{}'".format(kind.replace("'", "''"))
