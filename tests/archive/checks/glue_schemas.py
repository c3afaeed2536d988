"""Tables, searches and `klamm consume` read the format of Glue's schema registry beside Confluent's, but only on
request. The values come from the Python library aws-glue-schema-registry."""

import json
import uuid

from aws_schema_registry import KafkaSerializer, SchemaRegistryClient, codec
from aws_schema_registry.avro import AvroSchema
from confluent_kafka import Producer

from bed.decoding import Decoding
from bed.registry import frame
from runner.programs import eventually

ORDER = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]})
LOOKUP = "GetSchemaVersion"


def test_records_of_glue_are_decoded_on_request(world):
    glue = world.glue()
    glue.client.create_registry(RegistryName="shop")
    serializer = KafkaSerializer(SchemaRegistryClient(glue.client, registry_name="shop"))

    def order(number, topic="orders"):
        return serializer.serialize(topic, ({"id": number}, AvroSchema(ORDER)))

    registry = world.registry()
    registry.schemas[1] = ORDER
    broker = Decoding(world, klamm_schema_registry_url=registry.url)
    data, version = codec.decode(order(3))
    compressed = codec.encode(data, version, compression=True)
    invalid = [codec.encode(data, uuid.uuid4()), compressed[:-1], codec.encode(bytes(17 << 20), version, True)]
    broker.restart_with_glue(glue, is_enabled=False)
    broker.create("orders", "avro")
    glue.calls.clear()
    broker.produce("orders", [frame(1, b"\x02"), order(2), compressed, *invalid])

    without_glue(broker, glue, registry)
    after_redrive(broker, glue)
    keys_and_headers(broker, glue, registry, order)
    without_permission(broker, glue, order)
    return "both formats in one topic, zlib, a redrive, keys, and a missing permission"


def error_codes(broker):
    return [code for (code,) in broker.rows("orders", "error_code", errors=True)]


def without_glue(broker, glue, registry):
    assert (found := error_codes(broker)) == ["no_schema_id"] * 5, found
    assert "klamm.schema.glue.enable" in broker.shown("orders")[1]
    done = broker.consume("orders", "--decode", "--registry", registry.url, "--format", "%o", **glue.variables())
    assert done.stdout == "012345" and "--glue" in done.stderr, done
    assert not glue.calls, glue.calls


def after_redrive(broker, glue):
    broker.restart_with_glue(glue)
    eventually("the archive is open", lambda: broker.cluster.try_klamm("table", "redrive", "orders").returncode == 0)
    assert (found := broker.rows("orders", "id, kafka_schema_id")) == [(1, 1), (2, None), (3, None)], found
    assert (found := error_codes(broker)) == ["unknown_schema", "not_decodable", "not_decodable"], found
    glue.calls.clear()
    assert (found := broker.shown("orders", "--filter", "offset < 3 && value.id > 1")) == [{"id": 2}, {"id": 3}], found
    assert not glue.calls, "a schema is requested only once"
    unknown, damaged, large = broker.shown("orders")[3:]
    assert "no schema" in unknown and "damaged" in damaged and "16 MiB" in large, (unknown, damaged, large)


def keys_and_headers(broker, glue, registry, order):
    broker.cluster.create("keyed")
    producer = Producer({"bootstrap.servers": broker.cluster.addresses})
    producer.produce("keyed", key=order(1), value=frame(1, b"\x04"))
    producer.produce("keyed", key=frame(1, b"\x06"), value=order(4))
    ids = dict.fromkeys(["__key_schema_id", "__value_schema_id"], frame(1, b""))
    producer.produce("keyed", key=b"\x0a", value=b"\x0c", headers=ids)
    producer.produce("keyed", key="plain", value=None)
    assert producer.flush(60) == 0
    assert (found := broker.shown("keyed", "--filter", "key.id == 1")) == [{"id": 2}], found

    def consume(*options):
        return broker.consume("keyed", "--glue", "--registry", registry.url, *options, **glue.variables())

    done = consume("--format", "%k=%s ")
    assert done.stdout == '{"id":1}={"id":2} {"id":3}={"id":4} {"id":5}={"id":6} plain= ', done
    line = json.loads(consume("--output", "json").stdout.split("\n")[1])
    plain = json.loads(broker.consume("keyed", "--output", "json").stdout.split("\n")[1])
    assert {name: value for name, value in line.items() if (name, value) not in plain.items()} == {
        "format": "avro",
        "schema": str(codec.decode(order(4))[1]),
        "registry": "glue",
        "decoded": '{"id":4}',
        "decoded_key": '{"id":3}',
        "problem": None,
    }, line

    registry.is_away = True
    done = consume("--format", "%o")
    assert (done.returncode, done.stdout) == (3, ""), done
    registry.is_away = False


def without_permission(broker, glue, order):
    """The table waits, and continues if the permission is granted or the setting removed."""
    values = [order(4, "granted"), order(5, "removed")]
    glue.denied = {LOOKUP}
    broker.produce("orders", values[:1])
    eventually("the status says why", lambda: LOOKUP in (broker.cluster.status("orders")[0]["table"]["trouble"] or ""))
    done = broker.consume("orders", "--glue", "--from", -1, **glue.variables())
    assert done.returncode == 1 and f"allow glue:{LOOKUP}" in done.stderr, done
    glue.denied = set()
    assert (found := broker.rows("orders"))[3:] == [(4,)], found

    glue.denied = {LOOKUP}
    broker.produce("orders", values[1:])
    broker.restart_with_glue(glue, is_enabled=False)
    assert (found := error_codes(broker))[3:] == ["unknown_schema"], found
