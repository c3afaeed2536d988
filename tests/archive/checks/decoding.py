"""Tables and searches show generated values as the official libraries of Avro and Protobuf read them, whether these
libraries or Confluent's serializers wrote them."""

import base64
import io
import json
import random

import avro.io
import avro.schema
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2

from bed import avro_values, protobuf_values
from bed.decoding import Decoding

VALUES = 20


def test_values_are_decoded_as_by_the_official_libraries(world):
    seeds = range(world.either(6, 120))
    registry = world.registry()
    client = SchemaRegistryClient({"url": registry.url})
    broker = Decoding(world, klamm_schema_registry_url=registry.url)
    for seed in seeds:
        check_avro(broker, client, seed)
        check_protobuf(broker, client, registry, world.directory, seed)
    return f"{len(seeds)} schemas of each language, with {VALUES} values each"


def check_avro(broker, client, seed):
    rng, topic = random.Random(seed), f"avro_{seed}"
    text = json.dumps(avro_values.random_schema(rng))
    schema = avro.schema.parse(text)
    serializer = AvroSerializer(client, text)
    written = []
    for value in [avro_values.random_value(rng, schema) for _ in range(VALUES)]:
        framed = serializer(value, SerializationContext(topic, MessageField.VALUE))
        output = io.BytesIO()
        avro.io.DatumWriter(schema).write(value, avro.io.BinaryEncoder(output))
        written += [framed, framed[:5] + output.getvalue()]
    read = [avro.io.DatumReader(schema).read(avro.io.BinaryDecoder(io.BytesIO(value[5:]))) for value in written]
    rows, shown = ([avro_values.expected(schema, value, in_table) for value in read] for in_table in [True, False])
    compare(broker, topic, "avro", written, rows, shown)


def check_protobuf(broker, client, registry, directory, seed):
    rng, topic = random.Random(seed), f"protobuf_{seed}"
    order, texts = protobuf_values.compile_order(directory, protobuf_values.random_file(rng))

    def form(schema, is_serialized):
        """Registries return the descriptor of protoc, one that they build from text, or only text."""
        file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema))
        if not is_serialized or seed % 3 == 2:
            return texts[file.name]
        if seed % 3 == 1:
            as_written(file.message_type, has_types=seed % 2 == 0)
        return base64.b64encode(file.SerializeToString()).decode()

    registry.protobuf_form = form
    serializer = ProtobufSerializer(order, client)
    context = SerializationContext(topic, MessageField.VALUE)
    written = [serializer(protobuf_values.fill(rng, order()), context) for _ in range(VALUES)]
    # The ID is followed by the position of the message, which takes two bytes.
    read = [order.FromString(value[7:]) for value in written]
    rows, shown = ([protobuf_values.expected(message, around) for message in read] for around in [[], None])
    compare(broker, topic, "protobuf", written, rows, shown)


def as_written(messages, has_types):
    """Makes the names of types relative. Confluent's registry says which kind of type they name from version 7.8 on,
    except for maps."""
    for message in messages:
        as_written(message.nested_type, has_types)
        for field in (field for field in message.field if field.type_name):
            field.type_name = field.type_name.removeprefix(".").removeprefix("shop.").removeprefix(f"{message.name}.")
            if not has_types or field.type_name.endswith("Entry"):
                field.ClearField("type")


def compare(broker, topic, value_format, written, rows, shown):
    broker.create(topic, value_format)
    broker.produce(topic, written)
    found = broker.shown(topic)
    check_equal(f"a search in {topic}", found, shown)
    names = list(rows[0])
    found = [dict(zip(names, row, strict=True)) for row in broker.rows(topic, ", ".join(names))]
    check_equal(f"the table {topic}", found, rows)


def check_equal(where, found, expected):
    assert len(found) == len(expected), f"{where} has {len(found)} of {len(expected)} records"
    for offset, (one, other) in enumerate(zip(found, expected, strict=True)):
        assert isinstance(one, dict) and one.keys() == other.keys(), f"{where} has {one!r} at offset {offset}"
        for name, value in other.items():
            assert value == one[name], f"{where} has {name}={one[name]!r} at offset {offset}, not {value!r}"
