"""`klamm schema` manages subjects, and Confluent's deserializers read what `klamm produce` encodes."""

import base64
import datetime
import decimal
import importlib
import json
import sys
import uuid

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import json_format

from api import labelled
from harness.process import free_port
from runner.programs import run
from sites import Testbed, password

PRICE = """syntax = "proto3"; package till; message Price { sint64 cents = 1; }"""
RECEIPT = """syntax = "proto3"; package till;
import "till_price.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
import "google/protobuf/struct.proto"; import "google/protobuf/wrappers.proto";
message First {}
message Day {
  map<string, int32> totals = 1;
  message Receipt {
    enum State { OPEN = 0; PAID = 1; }
    uint64 receipt_id = 14; int32 change = 2; repeated fixed32 codes = 3; map<int64, Price> prices = 4; State state = 5;
    oneof payer { string name = 6; bytes card = 7; }
    optional bool printed = 8; float weight = 9; google.protobuf.Timestamp at = 10; google.protobuf.Duration took = 11;
    google.protobuf.Struct notes = 12; google.protobuf.StringValue coupon = 13; Receipt earlier = 1;
  }
}"""


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": name, "type": kind} for name, kind in fields.items()]}


def logical(kind, name, **properties):
    return {"type": kind, "logicalType": name} | properties


def rows(site, *words, **options):
    return [json.loads(line) for line in site.klamm(*words, "--output", "json", **options).splitlines()]


def register(site, subject, schema, *options):
    return rows(site, "schema", "register", subject, "-", *options, stdin=json.dumps(schema))[0]


def expect_failure(site, code, text, *words, **options):
    done = site.try_klamm(*words, **options)
    assert done.returncode == code and text in done.stdout + done.stderr, done
    return done


def stored(site, topic, part="value"):
    """The bytes of all keys or values."""
    lines = rows(site, "consume", topic, "--exit-at-end")
    binary = f"{part}_base64"
    return [
        base64.b64decode(line[binary]) if line.get(binary) else line[part] and line[part].encode() for line in lines
    ]


def produce_twice(site, topic, line, *options):
    """Produces a line, and then the decoded record. Returns the value, which must be the same both times."""
    site.klamm("topic", "create", topic, "--partitions", 1)
    site.klamm("produce", topic, "--format", "json", *options, stdin=json.dumps(line))
    decoded = site.klamm("consume", topic, "--decode", "--exit-at-end", "--output", "json")
    site.klamm("produce", topic, "--format", "json", *options, stdin=decoded)
    first, second = stored(site, topic)
    assert first == second, decoded
    return first


def test_a_subject_is_registered_checked_compared_and_deleted():
    with Testbed() as bed:
        site = bed.site(1)
        subject = ":.test:shop/orders value"
        file = bed.directory / "order.avsc"
        millis = record("Order", at=logical("long", "timestamp-millis"))
        file.write_text(json.dumps(millis, indent=2), encoding="utf-16", newline="\r\n")
        assert "has no versions yet" in site.try_klamm("schema", "check", subject, file).stderr
        assert site.klamm("schema", "register", subject, file) == f"registered as version 1 of {subject}, id 1\n"
        shown = site.klamm("schema", "show", subject)
        assert site.klamm("schema", "register", subject, "-", stdin=shown).startswith("already")
        guid = rows(site, "schema", "show", subject, "--version", 1)[0]["guid"]
        assert site.klamm("schema", "show", "--id", guid) == site.klamm("schema", "show", subject, "--id", 1) == shown

        check = ["schema", "check", subject, "-"]
        micros = record("Order", at=logical("long", "timestamp-micros"))
        other = json.dumps(record("Order", total="int"))
        expect_failure(site, 1, "#/Order/total", *check, stdin=other)
        expect_failure(site, 1, "#/Order/total", "schema", "register", subject, "-", stdin=other)
        expect_failure(site, 1, "Unknown", *check, stdin=json.dumps(record("Order", at="Unknown")))
        expect_failure(site, 2, "the file is empty", *check)
        expect_failure(site, 1, "warning: #/Order/at", *check, "--strict", stdin=json.dumps(micros))
        assert rows(site, *check, stdin=json.dumps(micros))[0]["compatible"]
        assert register(site, subject, micros)["warnings"]
        diff = site.klamm("schema", "compare", subject).splitlines()
        changes = [line[0] + line.split()[-1] for line in diff[2:] if line[0] in "+-"]
        assert changes == ['-"timestamp-millis"', '+"timestamp-micros"'], diff

        prepared = site.try_klamm("schema", "compatibility", "later-value", "--set", "none")
        assert prepared.returncode == 0 and "there is no subject later-value yet" in prepared.stderr, prepared
        assert site.klamm("schema", "compatibility", "later-value", "--unset") == "BACKWARD\n"
        assert site.klamm("schema", "compatibility", subject, "--set", "none") == "NONE\n"
        site.klamm(*check, stdin=other)
        assert site.klamm("schema", "compatibility", subject, "--unset") == "BACKWARD\n"
        assert site.klamm("schema", "mode", subject, "--set", "readonly") == "READONLY\n"
        expect_failure(site, 1, "READONLY", "schema", "delete", subject)
        assert site.klamm("schema", "mode", subject, "--unset") == "READWRITE\n"

        expect_failure(site, 1, "soft-delete", "schema", "delete", subject, "--permanent")
        site.klamm("schema", "delete", subject, "--version", 2)
        assert [row["deleted"] for row in rows(site, "schema", "list", subject, "--deleted")] == [False, True]
        assert site.klamm("schema", "list").split()[-3:] == ["1", "1", "AVRO"]
        site.klamm("schema", "delete", subject)
        assert not rows(site, "schema", "list") and rows(site, "schema", "list", "--deleted")
        assert rows(site, "schema", "delete", subject, "--permanent")[0]["versions"] == [1, 2]

        first = register(site, "sorted", {"type": "object", "title": "a"}, "--normalize")
        assert register(site, "sorted", {"title": "a", "type": "object"}, "--normalize")["id"] == first["id"]
        assert rows(site, "schema", "show", "sorted")[0]["schema"].startswith('{"title"')
        closed = f"127.0.0.1:{free_port()}"
        expect_failure(site, 3, "no schema registry answers", "schema", "list", "--registry", closed)
        assert rows(site, "schema", "list", "--registry", f"{closed},{site.endpoint().url}")
        assert "klamm schema copy" in site.try_klamm("migrate", "check", "--from", site.addresses).stdout


def test_confluents_deserializers_read_what_produce_encodes():
    with Testbed() as bed:
        site = bed.site(1)
        client = SchemaRegistryClient({"url": site.endpoint().url})
        check_avro(site, client)
        check_protobuf(site, client, bed.directory)
        check_json(site, client)


def check_avro(site, client):
    register(site, "item", record("till.Item", count="int"))
    register(site, "avro-key", "string")
    schema = record(
        "till.Receipt",
        id=logical("string", "uuid"),
        items={"type": "array", "items": "Item"},
        notes={"type": "map", "values": ["null", "long", "double", "string", "boolean"]},
        state={"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]},
        total=logical("bytes", "decimal", precision=30, scale=2),
        at=logical("long", "timestamp-micros"),
        day=logical("int", "date"),
        card={"type": "fixed", "name": "Card", "size": 2},
    )
    register(site, "avro-value", schema, "--reference", "till.Item=item")
    expected = {
        "id": uuid.UUID(int=7),
        "items": [{"count": -(2**31)}],
        "notes": {"a": None, "b": 2**63 - 1, "c": 0.1, "d": "\u20ac", "e": True},
        "state": "PAID",
        "total": decimal.Decimal("-12345678901234567890.05"),
        "at": datetime.datetime(1969, 7, 20, 20, 17, 40, 1, datetime.UTC),
        "day": datetime.date(2026, 11, 25),
        "card": b"\xff\0",
    }
    value = json.loads(json.dumps(expected | {"card": "/wA="}, default=str))
    encoded = produce_twice(site, "avro", {"key": "4711", "value": value}, "--encode", "--encode-key")
    context = SerializationContext("avro", "value")
    assert AvroDeserializer(client)(encoded, context) == expected
    serializer = AvroSerializer(client, conf={"auto.register.schemas": False, "use.latest.version": True})
    assert serializer(expected, context) == encoded
    key = AvroSerializer(client, '"string"')("4711", SerializationContext("avro", "key"))
    assert stored(site, "avro", "key") == [key, key]

    lines = f"{json.dumps(value)}\n\n{json.dumps(value | {'items': [{'count': 1.5}]})}\n{json.dumps(value)}"
    expect_failure(site, 1, "line 3: value: field items[0].count: expected", "produce", "avro", "--encode", stdin=lines)
    site.klamm("produce", "avro", "--encode", "--format", "json", stdin='{"key": "a", "value": null}')
    assert stored(site, "avro")[2:] == [encoded, None]
    expect_failure(site, 1, "misspelt-value does not exist", "produce", "misspelt", "--encode")
    assert "misspelt" not in site.klamm("topic", "list")
    rule = {"name": "hide", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT", "tags": ["PII"]}
    body = {"schema": labelled("secret"), "ruleSet": {"domainRules": [rule]}}
    site.endpoint().request("POST", "/subjects/secret/versions", body)
    expect_failure(site, 1, "would send plain text", "produce", "avro", "--schema", "secret", stdin="{}")


def check_protobuf(site, client, directory):
    (directory / "till_price.proto").write_text(PRICE)
    (directory / "till_receipt.proto").write_text(RECEIPT)
    files = ["till_price.proto", "till_receipt.proto"]
    run(sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", *files, cwd=directory)
    sys.path.append(str(directory))
    receipt = importlib.import_module("till_receipt_pb2").Day.Receipt
    value = {
        "receiptId": str(2**64 - 1),
        "change": -1,
        "codes": [0, 2**32 - 1],
        "prices": {"-5": {"cents": -3}},
        "state": "PAID",
        "card": "/wA=",
        "printed": False,
        "weight": 0.1,
        "at": "1969-07-20T20:17:40.5Z",
        "took": "-1.5s",
        "notes": {"a": [None, 1, "b", {}]},
        "coupon": "",
        "earlier": {"name": "", "change": 0},
    }
    expected = json_format.ParseDict(value, receipt())
    context = SerializationContext("descriptor", "value")
    serialized = ProtobufSerializer(receipt, client)(expected, context)
    assert produce_twice(site, "descriptor", {"value": value}, "--encode", "--message", "Day.Receipt") == serialized

    site.klamm("schema", "register", "price", directory / files[0])
    site.klamm("schema", "register", "text-value", directory / files[1], "--reference", f"{files[0]}=price@1")
    encoded = produce_twice(site, "text", {"value": value}, "--schema", "text-value@1", "--message", "Day.Receipt")
    assert ProtobufDeserializer(receipt, {}, client)(encoded, SerializationContext("text", "value")) == expected


def check_json(site, client):
    register(site, "count", {"type": "integer", "minimum": 1})
    schema = {"type": "object", "properties": {"count": {"$ref": "count.json"}}}
    schema_id = register(site, "json-value", schema, "--reference", "count.json=count")["id"]
    # A consumer would use the id in this header, if the command kept it.
    headers = [{"key": "__value_schema_id", "value": "\0\0\0\0\1"}]
    encoded = produce_twice(site, "json", {"value": {"count": 2}, "headers": headers}, "--schema-id", schema_id)
    deserializer = JSONDeserializer(None, schema_registry_client=client)
    assert deserializer(encoded, SerializationContext("json", "value")) == {"count": 2}
    expect_failure(site, 1, "line 1: value: field count:", "produce", "json", "--encode", stdin='{"count": 0}')


def test_the_registry_gets_kafkas_login_or_that_of_a_java_file():
    with Testbed() as bed:
        site = bed.secured_site()
        register(site, "orders-value", "string")
        endpoint = site.endpoint()
        file = bed.directory / "client.properties"
        address = f"schema.registry.url={endpoint.url}\nschema.registry.ssl.truststore.location={endpoint.ca}\n"
        words = ["schema", "list", "--client-config", file]
        nobody = {"client.id": "nobody"}
        certificate = f"schema.registry.ssl.keystore.location={bed.certificate('admin')}"
        for login in [f"basic.auth.user.info=admin:{password('admin')}", certificate]:
            # Java's `Properties.store` escapes colons.
            file.write_text((address + login).replace(":", "\\:"))
            assert "orders-value" in site.klamm(*words, login=nobody)
        file.write_text(address)
        expect_failure(site, 1, "basic.auth.user.info", *words)
        site.klamm(*words, "-Xbasic.auth.credentials.source=SASL_INHERIT")
