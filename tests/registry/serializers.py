"""The four clients behind one interface. Each call uses a new instance, so that no cache hides the registry."""

import base64
import enum
import functools
import json
import select
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict, ParseDict

from runner.install import HOME, digest, lock, once
from runner.programs import LIMIT_SECONDS, environment, need, run

PROGRAMS = Path(__file__).parent / "programs"
ID_HEADER = "__value_schema_id"
PREFIX_BYTES = 5


class Framing(enum.StrEnum):
    """How a record names its schema: with an id before the value, or with a GUID in a header."""

    PREFIX = "prefix"
    HEADER = "header"


class Encoded(NamedTuple):
    value: bytes
    # Empty with `Framing.PREFIX`.
    header: bytes

    @property
    def framing(self):
        return Framing.HEADER if self.header else Framing.PREFIX

    @property
    def headers(self):
        return [(ID_HEADER, self.header)] if self.header else []

    @property
    def schema_id(self):
        assert not self.header
        return int.from_bytes(self.value[1:PREFIX_BYTES])


class ClientFailed(Exception):
    def __init__(self, message, status):
        super().__init__(message)
        # That of the registry's response, if the client has failed because of it.
        self.status = status


def python_client(endpoint):
    settings = {
        "url": endpoint.url,
        # Otherwise each instance loads all public CAs, even for plain HTTP.
        "ssl.ca.location": endpoint.ca or False,
        "ssl.certificate.location": endpoint.keystore,
        "basic.auth.user.info": endpoint.user and f"{endpoint.user}:{endpoint.password}",
    }
    return SchemaRegistryClient({name: value for name, value in settings.items() if value != ""})


class Python:
    name = "python"
    framings = list(Framing)

    def encode(self, endpoint, topic, value, framing=Framing.PREFIX, settings=None):
        """Registers the topic's schemas, and serializes a value."""
        settings = dict(settings or {})
        if framing == Framing.HEADER:
            settings["schema.id.serializer"] = header_schema_id_serializer
        if topic.language == "PROTOBUF":
            value = ParseDict(value, topic.message_class())
        context = SerializationContext(topic.name, MessageField.VALUE, [])
        data = self._call(endpoint, lambda client: self._serializer(client, topic, settings)(value, context))
        return Encoded(data, dict(context.headers).get(ID_HEADER, b""))

    def decode(self, endpoint, topic, encoded):
        context = SerializationContext(topic.name, MessageField.VALUE, encoded.headers)
        value = self._call(endpoint, lambda client: self._deserializer(client, topic)(encoded.value, context))
        return MessageToDict(value) if topic.language == "PROTOBUF" else value

    def _call(self, endpoint, action):
        try:
            with python_client(endpoint) as client:
                return action(client)
        except SchemaRegistryError as error:
            raise ClientFailed(f"python: {error}", error.http_status_code) from error

    def _serializer(self, client, topic, settings):
        if topic.language == "PROTOBUF":
            return ProtobufSerializer(topic.message_class, client, settings)
        client.register_schema(topic.customer_subject, Schema(topic.customer_schema, topic.language))
        reference = SchemaReference(topic.customer_reference, topic.customer_subject, 1)
        kind = AvroSerializer if topic.language == "AVRO" else JSONSerializer
        schema = Schema(topic.schema, topic.language, [reference])
        return kind(schema_str=schema, schema_registry_client=client, conf=settings)

    def _deserializer(self, client, topic):
        if topic.language == "PROTOBUF":
            return ProtobufDeserializer(topic.message_class, schema_registry_client=client)
        kind = AvroDeserializer if topic.language == "AVRO" else JSONDeserializer
        return kind(schema_str=None, schema_registry_client=client)


class Program:
    """A client in another language. It answers each line of JSON with one, and ends with its input."""

    framings = list(Framing)

    def __init__(self, bed, *words, **variables):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "encoding": "utf-8"}
        self._child = bed.enter_context(subprocess.Popen(words, env=environment(**variables), **pipes))
        bed.callback(self._child.kill)

    def encode(self, endpoint, topic, value, framing=Framing.PREFIX):
        result = self._ask("encode", endpoint, topic=topic._asdict(), value=value, framing=framing)
        return Encoded(**{name: base64.b64decode(text or "") for name, text in result.items()})

    def decode(self, endpoint, topic, encoded):
        texts = {name: base64.b64encode(data).decode() for name, data in encoded._asdict().items()}
        return self._ask("decode", endpoint, topic=topic._asdict(), encoded=texts)

    def administer(self, endpoint):
        """Calls the methods of the client on an empty registry, and checks their results."""
        self._ask("administer", endpoint)

    def _ask(self, action, endpoint, **fields):
        request = {"action": action, "endpoint": endpoint._asdict()} | fields
        print(json.dumps(request), file=self._child.stdin, flush=True)
        assert any(select.select([self._child.stdout], [], [], LIMIT_SECONDS)), f"{self.name} does not answer"
        line = self._child.stdout.readline()
        assert line, f"{self.name} has ended"
        response = json.loads(line)
        if "error" in response:
            raise ClientFailed(f"{self.name}: {response['error']}", response.get("status"))
        return response.get("result")


class Node(Program):
    name = "node"

    def __init__(self, bed):
        super().__init__(bed, need("node"), PROGRAMS / "node/confluent.js", NODE_PATH=_node_modules())


class KafkaJs(Program):
    name = "kafkajs"
    framings = [Framing.PREFIX]

    def __init__(self, bed):
        super().__init__(bed, need("node"), PROGRAMS / "node/kafkajs.js", NODE_PATH=_node_modules())

    def encode(self, endpoint, topic, value, framing=Framing.PREFIX):
        if topic.language != "PROTOBUF":
            return super().encode(endpoint, topic, value, framing)
        # protobuf.js takes an enum as a number.
        state = topic.message_class.State.Value(value["state"])
        data = super().encode(endpoint, topic, value | {"state": state}, framing).value
        # This client omits the index of the message, which the others need with any registry.
        return Encoded(data[:PREFIX_BYTES] + b"\0" + data[PREFIX_BYTES:], b"")


class FranzGo(Program):
    name = "go"

    def __init__(self, bed):
        super().__init__(bed, _go_program())


def all_clients(bed):
    return [Python(), Node(bed), KafkaJs(bed), FranzGo(bed)]


def _node_modules():
    def install(folder):
        for file in PROGRAMS.glob("node/package*.json"):
            shutil.copy(file, folder)
        run(need("npm"), "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=folder, limit=None)

    return once(f"registry-node-{digest((PROGRAMS / 'node/package-lock.json').read_text())}", install) / "node_modules"


@functools.cache
def _go_program():
    with lock("registry-go"):
        options = ["-mod=readonly", "-buildvcs=false", "-o", HOME / "registry-go"]
        run(need("go"), "build", "-C", PROGRAMS / "go", *options, limit=None)
    return HOME / "registry-go"
