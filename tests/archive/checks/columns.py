"""A field keeps its column, no value breaks the queries of others, and the status counts rows and errors."""

import json

from bed.decoding import Decoding
from runner.programs import eventually


def test_a_field_keeps_its_column_and_no_value_breaks_queries(world):
    broker = Decoding(world)
    for case in [columns, file_names, errors]:
        case(broker)
    return "columns of new fields, and counts across a restart and a redrive"


def schema(*names):
    return json.dumps({"properties": {name: {"type": "integer"} for name in names}})


def columns(broker):
    old, new = {"userId": 1, "温度": 21, "湿度": 55}, {"userID": 999, "气压": 1013}
    broker.create("sensors", "json-schema", klamm_table_value_schema=schema(*old))
    broker.produce("sensors", [json.dumps(old)])
    assert (found := broker.rows("sensors", "userid, 温度, 湿度")) == [(1, 21, 55)], found
    broker.cluster.klamm("config", "set", "topic", "sensors", f"klamm.table.value.schema={schema(*old, *new)}")
    broker.produce("sensors", [json.dumps(old | new)])
    found = broker.rows("sensors", "userid, 温度, 湿度, userid__2, 气压")
    assert found == [(1, 21, 55, None, None), (1, 21, 55, 999, 1013)], found
    for engine, comment in {
        "athena": "`userid__2` bigint COMMENT 'field \"userID\"'",
        "trino": '"userid__2" bigint COMMENT \'field "userID"\'',
        "duckdb": '-- userid__2: field "userID"',
        "glue": '"Comment": "field \\"userID\\""',
    }.items():
        assert comment in (statement := broker.cluster.klamm("table", "ddl", "sensors", "--engine", engine)), statement


def file_names(broker):
    """DuckDB gets the columns of these folders from a column of its own, `filename` by default."""
    prefix = "uploads/!{timestamp:yyyy/MM/dd/HH}/"
    broker.create("uploads", "json-schema", klamm_table_value_schema=schema("fileName"), klamm_table_prefix=prefix)
    broker.produce("uploads", ['{"fileName": 7}'])
    assert (found := broker.rows("uploads", "filename, length(dt)")) == [(7, 13)], found


def errors(broker):
    cluster = broker.cluster

    def counted():
        (partition,) = cluster.status("notes") or [None]
        counts = partition and partition["table"]["counts"]
        return counts and (counts["rows"], counts["errors"], counts["is_complete"], counts["last_error"])

    broker.create("notes", "json")
    broker.produce("notes", ["secret", '{"note": "fine \\ud83d\\ude00"}', '{"note": "cut \\ud83d"}'])
    assert (found := broker.rows("notes", "value ->> 'note'")) == [("fine 😀",)], found
    *counts, last = before = counted()
    assert counts == [1, 2, True] and (last["offset"], last["code"]) == (2, "not_json"), before
    assert "partition 0, offset 2: the value is not JSON" in (status := cluster.klamm("tier", "status", "notes")), (
        status
    )

    (one,) = cluster.brokers
    one.kill()
    one.start()
    eventually("the broker answers", lambda: cluster.try_klamm("tier", "status").returncode == 0)
    assert (found := eventually("the counts are read", counted)) == before, found
    assert one.metric('klamm_table_records{topic="notes",kind="error"}') == 2
    assert one.metric('klamm_table_last_error_timestamp_seconds{topic="notes",code="not_json"}') > 0

    cluster.klamm("config", "set", "topic", "notes", "klamm.table.value.format=raw")
    cluster.klamm("table", "redrive", "notes")
    assert (found := counted()) == (3, 0, True, None), found
