"""A rebuild first tells what it would change. It then repairs days, types and stopped tables, keeps the rows that the
archive lacks, and brings back no erased record."""

import datetime
import json

import pyarrow.parquet
from confluent_kafka import TopicPartition

from bed import lake, release
from harness import records
from runner.programs import eventually

DAY_MS = 86_400_000
WRONG_DAYS = "SELECT count(*), count(*) FILTER (dt IS DISTINCT FROM kafka_timestamp::DATE) FROM {table}"


def test_a_rebuild_repairs_a_table_and_restores_no_erased_record(world):
    store = world.bucket()
    glue = world.glue()
    glue.client.create_database(DatabaseInput={"Name": "lake"})
    cluster = world.cluster(store, size=3, **glue.settings())
    wrong_days(world, store, cluster)
    deleted_rows(world, store, cluster, lake.in_glue(glue, store))
    wrong_types(world, store, cluster)
    inserted_rows(cluster, lake.in_glue(glue, store))
    return "days, deletions, types and a stopped table"


def rebuild(cluster, topic, *options):
    """Returns the numbers of rebuilt, returning and kept rows."""
    output = cluster.klamm("table", "rebuild", topic, *options, "--output", "json")
    told = [json.loads(line) for line in output.splitlines()]
    counts = [(it["rebuilt"], it["returning"]["count"], it["not_in_archive"]["count"]) for it in told]
    return tuple(map(sum, zip(*counts, strict=True)))


def days_ago(number):
    return records.BEGINNING - number % 30 * DAY_MS


def day_of(number):
    return datetime.datetime.fromtimestamp(days_ago(number) / 1000, datetime.UTC).date()


def wrong_days(world, store, cluster):
    """Folders have late records under the day of their arrival. Converting and rebuilding give each its own day."""
    cluster.create("late", retention_ms=-1, klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "late", range(1))
    cluster.wait_for_rows("late", 1)
    records.produce(cluster, "late", range(1, 300), time_of=days_ago)
    cluster.wait_for_rows("late", 300)
    cluster.klamm("config", "set", "topic", "late", "klamm.table.format=iceberg")
    duckdb = world.duckdb(cluster, store, "late")
    eventually("the files are listed", lambda: duckdb.one(WRONG_DAYS)[0] == 300)
    assert duckdb.one(WRONG_DAYS) == (300, 0)

    admin = release.client(cluster)
    for deletion in admin.delete_records([TopicPartition("late", 0, 100)]).values():
        deletion.result()
    assert "add --yes" in cluster.try_klamm("table", "rebuild", "late").stderr
    assert rebuild(cluster, "late", "--from", day_of(20), "--to", day_of(20), "--yes") == (7, 0, 3)
    assert duckdb.one(f"SELECT count(*) FROM {{table}} WHERE dt = '{day_of(20)}'") == (10,)
    assert rebuild(cluster, "late", "--yes") == (200, 0, 100)
    assert duckdb.one(WRONG_DAYS) == (300, 0)


def deleted_rows(world, store, cluster, catalog):
    cluster.create("orders", 3, retention_ms=-1, klamm_table_catalog="glue:lake", **lake.ICEBERG)
    records.produce(cluster, "orders", range(300), 3, time_of=days_ago)
    cluster.wait_for_rows("orders", 300)
    assert world.duckdb(cluster, store, "orders").one(WRONG_DAYS) == (300, 0)
    catalog.load_table("lake.orders").delete("kafka_offset >= 20 AND kafka_offset < 40")
    cluster.klamm("erase", "orders", "--key", records.key(70), "--yes")
    cluster.klamm("archive", "verify", "orders")

    assert rebuild(cluster, "orders", "--dry-run") == (299, 59, 0)
    assert rebuild(cluster, "orders", "--from", day_of(10), "--to", day_of(10), "--yes") == (9, 1, 0)
    table = catalog.load_table("lake.orders")
    lake.assert_same(lake.numbers(table, 3), [*range(60), 100, *range(120, 300)], "pyiceberg")
    assert len(table.inspect.entries()) > 0

    table.io.delete(table.metadata_location)
    cluster.kill()
    for broker in cluster.brokers:
        broker.start()
    cluster.klamm("cluster", "health", "--wait", "120s")
    lake.wait_for_trouble(cluster, "orders", "klamm table rebuild")
    assert "--accept-loss" in cluster.try_klamm("table", "rebuild", "orders", "--yes").stderr
    assert rebuild(cluster, "orders", "--yes", "--accept-loss") == (299, 299, 0)
    lake.assert_same(lake.numbers(catalog.load_table("lake.orders"), 3), [*range(70), *range(71, 300)], "pyiceberg")


def wrong_types(world, store, cluster):
    def send(*lines):
        cluster.klamm("produce", "typed", "--format", "json", stdin="".join(f"{json.dumps(it)}\n" for it in lines))

    cluster.create("typed")
    send({"key": "a", "value": {"code": 1, "at": "2001-02-03T04:05:06Z"}})
    cluster.klamm("table", "create", "typed", "--flush", "1s")
    send({"key_base64": "/w==", "value": {"code": "A2", "at": "2002-02-03T04:05:06Z"}})
    cluster.wait_for_rows("typed", 2)
    assert "must name" in cluster.try_klamm("config", "set", "topic", "typed", "klamm.table.partition.by=cod").stderr

    fields = {"code": {"type": "string"}, "at": {"type": "string", "x-klamm-type": "timestamp"}}
    schema = f"klamm.table.value.schema={json.dumps({'type': 'object', 'properties': fields})}"
    settings = [schema, "klamm.table.key.format=binary", "klamm.table.partition.time=at"]
    cluster.klamm("config", "set", "topic", "typed", *settings)
    send({"key": "c", "value": {"code": "A3", "at": "2003-02-03T04:05:06Z"}})
    lake.wait_for_trouble(cluster, "typed", "klamm table rebuild")
    assert "does not fit" in cluster.try_klamm("table", "redrive", "typed").stderr
    assert rebuild(cluster, "typed", "--yes") == (2, 0, 0)
    cluster.wait_for_rows("typed", 3)
    duckdb = world.duckdb(cluster, store, "typed")
    found = duckdb.rows("SELECT kafka_key, code, year(dt) FROM {table} ORDER BY kafka_offset")
    assert found == [(b"a", "1", 2001), (b"\xff", "A2", 2002), (b"c", "A3", 2003)], found
    assert duckdb.one("SELECT count(*) FROM {table}", errors=True) == (0,)


def inserted_rows(cluster, catalog):
    """The row has the partition and offset of a record, because these columns are required."""
    settings = {"klamm_table_key_format": "text", "klamm_table_partition_by": "bucket(2, kafka_offset)"}
    cluster.create("shared", klamm_table_catalog="glue:lake", **settings, **lake.ICEBERG)
    records.produce(cluster, "shared", range(10))
    cluster.wait_for_rows("shared", 10)
    table = catalog.load_table("lake.shared")
    assert len(table.spec().fields) == 2
    row = {"kafka_partition": 0, "kafka_offset": 0, "kafka_key": "inserted"}
    table.append(pyarrow.Table.from_pylist([row], table.schema().as_arrow()))

    cluster.klamm("config", "set", "topic", "shared", "klamm.table.key.format=binary", "klamm.table.partition.by=")
    assert rebuild(cluster, "shared", "--yes") == (10, 0, 0)
    cluster.klamm("erase", "shared", "--key", records.key(0), "--yes")
    table = catalog.load_table("lake.shared")
    assert table.scan(row_filter="kafka_offset = 0").to_arrow()["kafka_key"].to_pylist() == [b"inserted"]
    assert len(table.spec().fields) == 1
    for task in table.scan().plan_files():
        with table.io.new_input(task.file.file_path).open() as file:
            assert pyarrow.parquet.read_schema(file).field("kafka_key").type == pyarrow.binary()

    schema = json.dumps({"type": "object", "properties": {"text": {"type": "boolean"}}})
    strict = ["format=json-schema", "mismatch=error", f"schema={schema}"]
    cluster.klamm("config", "set", "topic", "shared", *(f"klamm.table.value.{setting}" for setting in strict))
    told = json.loads(cluster.klamm("table", "rebuild", "shared", "--dry-run", "--output", "json"))
    assert told["becoming_errors"]["count"] == 9, told
