"""One query works for all schemas that a topic has had: with a new field, a wider number, and a changed type."""

import json

import fastavro

from bed import registry
from harness import records

PARTITIONS = 3
# Each schema is used for the same number of records.
SCHEMAS = [
    {"id": "int", "amount": "int"},
    {"id": "int", "amount": "int", "note": "string"},
    {"id": "long", "amount": "long", "note": "string"},
    {"id": "long", "amount": "string", "note": "string"},
]
QUERY = (
    "SELECT kafka_schema_id, count(*), sum(id), sum(amount), count(note), sum(CAST(amount__2 AS bigint)) "
    "FROM {table} GROUP BY kafka_schema_id ORDER BY kafka_schema_id"
)


def test_one_query_works_for_all_schemas_of_a_topic(world):
    share = world.either(1_000, 100_000)
    schemas = world.registry()
    store = world.bucket()
    cluster = world.cluster(store, klamm_schema_registry_url=schemas.url)
    cluster.create(
        "orders", PARTITIONS, klamm_table_enable="true", klamm_table_value_format="avro", klamm_table_flush_ms=1000
    )
    expected = []
    for nth, types in enumerate(SCHEMAS):
        fields = [{"name": name, "type": kind} for name, kind in types.items()]
        schema = {"type": "record", "name": "Order", "fields": fields}
        schemas.schemas[nth] = json.dumps(schema)
        numbers = range(nth * share, (nth + 1) * share)
        value = encoder(nth, fastavro.parse_schema(schema), types)
        records.produce(cluster, "orders", numbers, PARTITIONS, value)
        expected.append(row(nth, types, numbers))
    cluster.wait_for_rows("orders", len(SCHEMAS) * share)

    found = world.duckdb(cluster, store, "orders").rows(QUERY)
    assert found == expected, f"DuckDB finds {found}, not {expected}"
    engines = "DuckDB"
    if world.either(False, True):
        trino = world.trino(store)
        trino.define(cluster, "orders")
        found = trino.rows(QUERY.format(table="orders"))
        assert found == expected, f"Trino finds {found}, not {expected}"
        engines += " and Trino"
    return f"{len(SCHEMAS)} schemas with {share} records each, all in one query of {engines}"


def amount(number, types):
    """Returns an amount that exceeds an int if the schema allows it."""
    return number + 2**32 if types["amount"] == "long" else number


def encoder(schema_id, schema, types):
    def value(number):
        order = {"id": number, "amount": amount(number, types), "note": "new"}
        if types["amount"] == "string":
            order["amount"] = str(order["amount"])
        return registry.frame(schema_id, registry.avro(schema, order))

    return value


def row(schema_id, types, numbers):
    """Returns the expected result of the query for these records."""
    amounts = sum(amount(number, types) for number in numbers)
    columns = (None, amounts) if types["amount"] == "string" else (amounts, None)
    notes = len(numbers) if "note" in types else 0
    return schema_id, len(numbers), sum(numbers), columns[0], notes, columns[1]
