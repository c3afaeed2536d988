"""Brokers find the right schemas in a registry with contexts, deleted subjects and references."""

import json

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from bed.decoding import Decoding
from bed.registry import frame


def check(world):
    registry = world.registry()
    broker = Decoding(world, klamm_schema_registry_url=registry.url)
    for case in [contexts, deleted_references, json_references]:
        case(broker, registry)
    return "contexts, deleted references, and references of JSON Schemas"


def record(name, **fields):
    fields = [{"name": field, "type": kind} for field, kind in fields.items()]
    return json.dumps({"type": "record", "name": name, "fields": fields})


def reference(name):
    return {"name": name, "subject": name, "version": 1}


def contexts(broker, registry):
    """Two contexts have the same IDs and subjects for other schemas."""
    for context, field in [("", "age"), (":.eu:", "count")]:
        registry.register(f"{context}Amount", record("Amount", **{field: "int"}))
        topic = f"with_{field}"
        number = registry.register(f"{context}{topic}-value", record("R", a="Amount"), "AVRO", [reference("Amount")])
        assert number["id"] == 2
        broker.create(topic, "avro")
        broker.produce(topic, [frame(2, b"\x0e")])
        assert (found := broker.rows(topic)) == [({field: 7},)], found
        assert (found := broker.shown(topic)) == [{"a": {field: 7}}], found


def deleted_references(broker, registry):
    values = []
    for name in ["Soft", "Hard"]:
        registry.register(name, record(name, cents="long"))
        number = registry.register("prices-value", record("R", price=name), "AVRO", [reference(name)])["id"]
        values.append(frame(number, b"\x0a"))
    registry.deleted.add("Soft")
    registry.delete_for_good("Hard")
    broker.create("prices", "avro")
    broker.produce("prices", values)
    assert (found := broker.rows("prices")) == [({"cents": 5},)], found
    ((code, message),) = broker.rows("prices", "error_code, error_message", errors=True)
    assert code == "unusable_schema" and "reference Hard" in message, message

    registry.register("Hard", record("Hard", cents="long"))
    broker.cluster.klamm("table", "redrive", "prices")
    assert (found := broker.rows("prices")) == [({"cents": 5},)] * 2, found


def json_references(broker, registry):
    client = SchemaRegistryClient({"url": registry.url})
    customer = {"type": "object", "properties": {"name": {"type": "string"}}}
    client.register_schema("customer", Schema(json.dumps(customer), "JSON"))
    parts = [{"properties": {"id": {"type": "integer"}}}, {"properties": {"customer": {"$ref": "customer.json"}}}]
    schema = Schema(
        json.dumps({"title": "Visit", "allOf": parts}), "JSON", [SchemaReference("customer.json", "customer", 1)]
    )
    visit = {"id": 1, "customer": {"name": "Ada"}}
    broker.create("visits", "json-schema")
    broker.produce(
        "visits", [JSONSerializer(schema, client)(visit, SerializationContext("visits", MessageField.VALUE))]
    )
    assert (found := broker.rows("visits", "id, customer.name")) == [(1, "Ada")], found
    assert (found := broker.shown("visits")) == [visit], found
