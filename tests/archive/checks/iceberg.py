"""One command gives a topic an Iceberg table. DuckDB and pyiceberg find each row once, also after merges, a redrive
and a switch from folders."""

import json
import time

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 30
ROWS = "SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)), sum(id) FROM {table}"


def test_one_command_creates_a_table_with_each_row_once(world):
    store = world.shared_directory()
    cluster = world.cluster(store, klamm_archive_delete_delay_ms=2000)
    seconds = one_step(world, store, cluster)
    switch_from_folders(world, store, cluster)
    redrive(world, store, cluster)
    changing_columns(world, store, cluster)
    return f"the first rows are there after {seconds:.1f} s"


def one_step(world, store, cluster):
    cluster.klamm("topic", "create", "orders", "--partitions", PARTITIONS)
    records.produce(cluster, "orders", range(600), PARTITIONS)
    assert "Nothing has changed" in cluster.klamm("table", "create", "orders", "--dry-run")
    assert (
        "klamm.table.flush.ms" in cluster.try_klamm("table", "create", "orders", "--dry-run", "--flush", "1ms").stderr
    )
    assert not cluster.status("orders")
    began = time.monotonic()
    told = cluster.klamm("table", "create", "orders")
    assert "id" in told and "klamm table ddl orders" in told, told
    cluster.klamm("table", "ddl", "orders", "--engine", "duckdb")
    cluster.wait_for_rows("orders", 600)
    seconds = time.monotonic() - began
    duckdb = world.duckdb(cluster, store, "orders")
    assert duckdb.one(ROWS) == (600, 600, sum(range(600)))
    assert "has a table" in cluster.try_klamm("table", "create", "orders").stderr
    assert "has a table" in cluster.try_klamm("table", "create", "orders", "--dry-run").stderr
    assert "cannot change" in cluster.try_klamm("table", "create", "orders", "-c", "klamm.table.enable=false").stderr

    cluster.klamm("topic", "create", "Orders")
    assert "a table of the same name" in cluster.try_klamm("table", "create", "Orders").stderr

    cluster.klamm("config", "set", "topic", "orders", "klamm.table.flush.ms=1000")
    count = 600
    while not lake.merges(cluster):
        records.produce(cluster, "orders", range(count, count + 60), PARTITIONS)
        count += 60
        cluster.wait_for_rows("orders", count)
    assert duckdb.one(ROWS) == (count, count, sum(range(count)))
    table = lake.served(cluster, store).load_table("klamm.orders")
    lake.assert_same(lake.numbers(table, PARTITIONS), range(count), "pyiceberg")
    lake.assert_same(lake.numbers(table, PARTITIONS, row_filter="kafka_offset < 2"), range(2 * PARTITIONS), "a filter")
    assert "replace" in [snapshot.summary.operation.value for snapshot in table.snapshots()]
    assert duckdb.ask(f"SELECT count(*) FROM iceberg_scan('{table.location()}')") == [(count,)]
    cluster.klamm("archive", "verify", "orders")
    return seconds


def switch_from_folders(world, store, cluster):
    cluster.create("clicks", 2, klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "clicks", range(1000), 2)
    cluster.wait_for_rows("clicks", 1000)
    duckdb = world.duckdb(cluster, store, "clicks")
    before = duckdb.files("tables/**/*.parquet")
    cluster.klamm("config", "set", "topic", "clicks", "klamm.table.format=iceberg")
    records.produce(cluster, "clicks", range(1000, 1500), 2)
    cluster.wait_for_rows("clicks", 1500)
    table = lake.served(cluster, store).load_table("klamm.clicks")
    lake.assert_same(lake.numbers(table, 2), range(1500), "pyiceberg")
    listed = {path.removeprefix("file://") for path in table.inspect.files()["file_path"].to_pylist()}
    assert before and set(before) <= listed, f"{before} were rewritten: {listed}"
    assert duckdb.one("SELECT count(*), sum((value->>'id')::BIGINT) FROM {table}") == (1500, sum(range(1500)))
    assert "cannot go back" in cluster.try_klamm("config", "set", "topic", "clicks", "klamm.table.format=files").stderr
    cluster.klamm("archive", "verify", "clicks")


def redrive(world, store, cluster):
    def schema(text):
        return json.dumps({"type": "object", "properties": {"id": {"type": "integer"}, "text": {"type": text}}})

    strict = {"klamm_table_value_format": "json-schema", "klamm_table_value_mismatch": "error"}
    strict["klamm_table_value_schema"] = schema("boolean")
    cluster.create("strict", 1, **lake.ICEBERG, **strict)
    records.produce(cluster, "strict", range(100))
    cluster.wait_for_rows("strict", 100)
    duckdb = world.duckdb(cluster, store, "strict")
    assert duckdb.one("SELECT count(*) FROM {table}", errors=True) == (100,)
    cluster.klamm("config", "set", "topic", "strict", f"klamm.table.value.schema={schema('string')}")
    cluster.klamm("table", "redrive", "strict")
    assert duckdb.one(ROWS) == (100, 100, sum(range(100)))
    eventually("the errors are gone", lambda: duckdb.one("SELECT count(*) FROM {table}", errors=True) == (0,))
    cluster.klamm("archive", "verify", "strict")


def changing_columns(world, store, cluster):
    """Files with different columns are merged, and one of their records is from 1970."""
    narrow = {"type": "integer", "x-klamm-type": "int"}
    nested = {"type": "object", "properties": {"a": {"type": "string"}}}
    versions = [
        ({"id": narrow, "gone": {"type": "string"}}, {"gone": "x"}),
        ({"id": {"type": "integer"}, "place": nested}, {"place": {"a": "y"}}),
        ({"id": {"type": "integer"}, "tags": {"type": "array", "items": nested}}, {"tags": [{"a": "z"}, {}]}),
    ]
    cluster.create("wide", 24, klamm_table_value_format="json-schema", klamm_table_value_schema="{}", **lake.ICEBERG)
    merged = lake.merges(cluster)
    for turn, (properties, fields) in enumerate(versions):
        schema = json.dumps({"type": "object", "properties": properties})
        cluster.klamm("config", "set", "topic", "wide", f"klamm.table.value.schema={schema}")
        values = {number: json.dumps({"id": number} | fields) for number in range(turn * 48, turn * 48 + 48)}
        records.produce(cluster, "wide", values, 24, values.get, lambda it: int(time.time() * 1000) if it else 1)
        cluster.wait_for_rows("wide", turn * 48 + 48)
    duckdb = world.duckdb(cluster, store, "wide")
    eventually("the files are merged", lambda: lake.merges(cluster) > merged or fill(cluster))
    # DuckDB 2.0.0 cannot otherwise select a field of a struct that older files lack, whoever wrote the table.
    duckdb.ask("SET disabled_optimizers = 'unused_columns'")
    counts = "count(id), count(gone), count(place.a), count(tags[1].a), sum(len(tags))"
    assert duckdb.one(f"SELECT {counts} FROM {{table}}") == (144, 48, 48, 48, 96)
    table = lake.served(cluster, store).load_table("klamm.wide")
    recent = "kafka_timestamp > '2000-01-01T00:00:00+00:00' AND id >= 0"
    lake.assert_same(lake.numbers(table, 24, row_filter=recent), range(1, 144), "a filter")


def fill(cluster):
    """Adds files, in case midnight has spread the others over two days."""
    records.produce(cluster, "wide", range(24), 24, lambda _: "{}", lambda _: int(time.time() * 1000))
