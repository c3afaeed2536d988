"""Only invalid values become errors, with their original bytes, even if the schema registry was unavailable.

Errors whose schema was registered too late become rows on request.
"""

import json
import time

import fastavro

from bed import registry
from harness import records
from runner.programs import eventually

PARTITIONS = 3
SCHEMA = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "id", "type": "int"}, {"name": "text", "type": "string"}],
}
PARSED = fastavro.parse_schema(SCHEMA)
# The registry knows the first schema from the beginning, the second when it returns, and the last at the end of the
# check.
FIRST, SECOND, LATE = 1, 2, 3


def test_only_invalid_values_become_errors(world):
    count = world.either(20_000, 1_000_000)
    away = world.either(3, 120)
    schemas = world.registry()
    schemas.schemas[FIRST] = json.dumps(SCHEMA)
    store = world.bucket()
    cluster = world.cluster(store, klamm_schema_registry_url=schemas.url)
    values = {"json": json_value, "avro": lambda number: avro_value(number, FIRST if number < count // 2 else SECOND)}
    for topic in values:
        settings = {"klamm_table_value_format": topic, "klamm_table_flush_ms": 1000}
        cluster.create(topic, PARTITIONS, klamm_table_enable="true", **settings)

    for topic, value in values.items():
        records.produce(cluster, topic, range(count // 2), PARTITIONS, value)
    cluster.wait_for_rows("avro", count // 2)
    schemas.is_away = True
    for topic, value in values.items():
        records.produce(cluster, topic, range(count // 2, count), PARTITIONS, value)
    time.sleep(away)

    def all_say_so():
        troubles = [partition["table"]["trouble"] for partition in cluster.status("avro")]
        return all("registry" in (trouble or "") for trouble in troubles)

    eventually("they say that the registry is away", all_say_so, 60)
    schemas.schemas[SECOND] = json.dumps(SCHEMA)
    schemas.is_away = False

    tables = {topic: world.duckdb(cluster, store, topic) for topic in values}
    for topic, value in values.items():
        cluster.wait_for_rows(topic, count)
        compare(tables[topic], topic, value, count, {number for number in range(count) if is_bad(number)})
    schemas.schemas[LATE] = json.dumps(SCHEMA)
    cluster.klamm("table", "redrive", "avro")
    left = {number for number in range(count) if is_bad(number) and not is_late(number)}
    compare(tables["avro"], "avro", values["avro"], count, left)
    return (
        f"of {count} records each in JSON and Avro {count // 100} were errors with their bytes, "
        f"and {len(left)} of those in Avro still are, since a schema came late"
    )


def compare(duckdb, topic, value, count, bad):
    """Checks that exactly these records are errors, and that all others are rows."""
    number = f"kafka_offset * {PARTITIONS} + kafka_partition"
    errors = duckdb.rows(f"SELECT {number}, kafka_value FROM {{table}}", errors=True)
    assert len(errors) == len(bad), f"{topic} has {len(errors)} errors of {len(bad)}"
    assert dict(errors) == {number: as_bytes(value(number)) for number in bad}, f"{topic} has other errors"
    field = {"json": "(value->>'id')::INT", "avro": "id"}[topic]
    found = duckdb.one(f"SELECT count(*), count(DISTINCT {field}), sum({field}) FROM {{table}}")
    good = count - len(bad)
    assert found == (good, good, sum(range(count)) - sum(bad)), f"{topic} has {found} of {good} rows"


def is_bad(number):
    return number % 100 == 99


def is_late(number):
    return number % 400 == 399


def json_value(number):
    value = records.value(number)
    return value[:-1] if is_bad(number) else value


def avro_value(number, schema):
    """One in a hundred values is invalid: its schema is registered late, it is truncated, it has no schema ID, or it is
    longer than its schema allows."""
    value = registry.avro(PARSED, {"id": number, "text": "x" * (number % 100)})
    if is_late(number):
        return registry.frame(LATE, value)
    framed = registry.frame(schema, value)
    return {99: framed[:-1], 199: value, 299: framed + b"x"}.get(number % 400, framed)


def as_bytes(value):
    return value.encode() if isinstance(value, str) else value
