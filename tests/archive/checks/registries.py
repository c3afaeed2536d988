"""Brokers find the right schemas in a registry with contexts, deleted subjects and references, and reach one that
has several URLs, a login and a certificate of its own."""

import http.client
import json
import ssl

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from bed.decoding import Decoding
from bed.registry import frame
from runner.programs import run


def test_brokers_reach_a_registry_and_find_the_right_schemas(world):
    registry = world.registry()
    broker = Decoding(world, klamm_schema_registry_url=registry.url)
    for case in [contexts, deleted_references, json_references]:
        case(broker, registry)
    outage(broker, registry)
    guarded(world)
    return "contexts, deleted references, references of JSON Schemas, and a guarded registry"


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


def outage(broker, registry):
    broker.create("late", "raw")
    broker.produce("late", [frame(999, b"\x02")])
    registry.is_away = True
    assert (found := broker.shown("late", "--filter", "value.n != 1")) == [], found
    try:
        found = broker.export("late", "value.n == 1")
    except OSError, http.client.HTTPException:
        return
    raise AssertionError(f"an export without the registry looks complete: {found}")


def guarded(world):
    key, certificate = world.directory / "key.pem", world.directory / "certificate.pem"
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry"
    words = [*new.split(), "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate]
    run(*words)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(certificate, key)
    away, registry = world.registry(), world.registry(tls)
    away.is_away, registry.login = True, "reader:hush,@"
    registry.register("counts-value", record("Count", n="int"))
    urls = f"{away.url},{registry.url}".replace("://", "://reader:hush%2C@@")
    trust = {"klamm_schema_registry_ssl_truststore_location": certificate}
    broker = Decoding(world, "guarded", klamm_schema_registry_url=urls, **trust)
    broker.create("counts", "avro")
    broker.produce("counts", [frame(1, b"\x02")])
    assert (found := broker.rows("counts")) == [(1,)], found

    settings = broker.cluster.klamm("config", "get", "broker", 1, "--all", "--output", "json")
    log = (broker.cluster.brokers[0].directory / "log").read_text()
    for text in [settings, log]:
        assert registry.url.replace("://", "://[hidden]@") in text and "hush" not in text, text
