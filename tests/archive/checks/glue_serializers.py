"""Tables, searches and `klamm consume` read all that AWS's Java serializer for Glue's schema registry writes."""

import json
import sys

from google.protobuf.descriptor_pb2 import FileDescriptorSet

from bed import install
from bed.decoding import Decoding
from bed.java import JAVA
from runner.programs import run

COMPRESSIONS = ["NONE", "ZLIB"]
VISIT = {"id": 7, "city": "Köln"}
AVRO = {
    "type": "record",
    "name": "Visit",
    "fields": [{"name": "id", "type": "long"}, {"name": "city", "type": "string"}],
}
JSON = {"type": "object", "properties": {"id": {"type": "integer"}, "city": {"type": "string"}}}
# The order of the names differs from that in the file. The map counts as a message, and the last indexes need two
# bytes.
PROTOBUF = """
    syntax = "proto3";
    package shop;
    import "google/protobuf/timestamp.proto";
    import "additionalTypes/decimal.proto";
    message lower { int32 lower = 1; }
    message Order_Note { optional string note = 1; }
    message Order {
        message Line { message Tax { int32 tax = 1; } int32 line = 1; }
        map<string, int32> counts = 1;
        google.protobuf.Timestamp placed = 2;
        additionalTypes.Decimal price = 3;
    }
    message Address { string city = 1; }
""" + "".join(f"message Unused{number} {{}}" for number in range(130))
# For each message, a value in Protobuf's text format and as JSON.
MESSAGES = {
    "Address": ('city: "Bonn"', {"city": "Bonn"}),
    "Order": (
        'counts {key: "a" value: 2} placed {seconds: 1 nanos: 5000000} price {units: 3 precision: 1}',
        {
            "counts": {"a": 2},
            "placed": "1970-01-01T00:00:01.005Z",
            "price": {"units": 3, "fraction": 0, "precision": 1, "scale": 0},
        },
    ),
    "Order.Line": ("line: 4", {"line": 4}),
    "Order.Line.Tax": ("tax: 5", {"tax": 5}),
    "Order_Note": ("", {"note": None}),
    "lower": ("lower: 6", {"lower": 6}),
}


def test_values_of_the_java_serializer_are_decoded(world):
    glue = world.glue()
    glue.client.create_registry(RegistryName="shop")
    broker = Decoding(world)
    broker.restart_with_glue(glue)

    def check(topic, requests, expected):
        broker.create(topic, topic)
        broker.produce(topic, serialize(glue, requests))
        assert (found := broker.shown(topic)) == expected * len(COMPRESSIONS), found
        done = broker.consume(topic, "--glue", **glue.variables())
        assert list(map(json.loads, done.stdout.splitlines())) == found, done

    for topic, data_format, schema in [("avro", "AVRO", AVRO), ("json-schema", "JSON", JSON)]:
        check(topic, [{"format": data_format, "schema": json.dumps(schema), "value": json.dumps(VISIT)}], [VISIT])
        assert (found := broker.rows(topic, "id, city")) == [(7, "Köln")] * len(COMPRESSIONS), found

    file = {"format": "PROTOBUF", "schema": descriptor(world.directory).hex()}
    requests = [file | {"message": name, "value": text} for name, (text, _) in MESSAGES.items()]
    check("protobuf", requests, [shown for _, shown in MESSAGES.values()])
    found = broker.rows("protobuf", "concat(city, counts['a'], price.units, line, tax, note, lower)")
    assert [text for (text,) in found] == ["Bonn", "23", "4", "5", "", "6"] * len(COMPRESSIONS), found

    broker.produce("avro", [b"\0stray bytes"])
    found = broker.rows("avro", "error_code", errors=True)
    assert found == [("unknown_schema",)], "the table does not wait for a second registry"
    return f"Avro, JSON and {len(MESSAGES)} Protobuf messages, with and without zlib"


def serialize(glue, requests):
    lines = [json.dumps(request | {"compression": name}) for name in COMPRESSIONS for request in requests]
    words = [*JAVA, "-cp", install.jars("glue"), install.JAVA / "GlueSerializer.java", glue.url]
    values = [bytes.fromhex(line) for line in run(*words, stdin="\n".join(lines), **glue.variables()).split()]
    assert {value[1] for value in values} == {0, 5}, "half of the values are compressed"
    return values


def descriptor(folder):
    (folder / "shop.proto").write_text(PROTOBUF)
    # protoc needs only the name. The serializer has the fields.
    (folder / "additionalTypes").mkdir()
    (folder / "additionalTypes/decimal.proto").write_text("package additionalTypes; message Decimal {}")
    run(sys.executable, "-m", "grpc_tools.protoc", "-I.", "-oshop.set", "shop.proto", cwd=folder)
    (file,) = FileDescriptorSet.FromString((folder / "shop.set").read_bytes()).file
    return file.SerializeToString()
