"""Generates `.proto` files and messages, and says how tables and searches have to show a message."""

import importlib
import sys
from datetime import UTC
from decimal import Decimal

import confluent_kafka.schema_registry
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor

from runner.programs import run

from .avro_values import TEXTS, in_json, random_integer
from .decoding import exact

KEYS = [
    "int32",
    "int64",
    "uint32",
    "uint64",
    "sint32",
    "sint64",
    "fixed32",
    "fixed64",
    "sfixed32",
    "sfixed64",
    "bool",
    "string",
]
SCALARS = [*KEYS, "float", "double", "bytes"]
OWN = ["Tree", "Line", "Order.Line.Unit", "base.Id", ".shop.base.State"]
WRAPPERS = [
    f"{name}Value" for name in ["Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes"]
]
# The types that registries know without a reference, by package and file.
COMMON = {
    "google/protobuf": {
        "any": ["Any"], "duration": ["Duration"], "empty": ["Empty"], "field_mask": ["FieldMask"],
        "source_context": ["SourceContext"], "struct": ["Struct", "Value", "ListValue"], "timestamp": ["Timestamp"],
        "wrappers": WRAPPERS,
    },
    "google/type": {
        "calendar_period": ["CalendarPeriod"], "color": ["Color"], "date": ["Date"], "datetime": ["DateTime"],
        "dayofweek": ["DayOfWeek"], "decimal": ["Decimal"], "expr": ["Expr"], "fraction": ["Fraction"],
        "interval": ["Interval"], "latlng": ["LatLng"], "money": ["Money"], "month": ["Month"],
        "phone_number": ["PhoneNumber"], "postal_address": ["PostalAddress"], "quaternion": ["Quaternion"],
        "timeofday": ["TimeOfDay"],
    },
    "confluent/type": {"decimal": ["Decimal"], "variant": ["Variant"]},
}  # fmt: skip
FILES = {
    f"{folder}/{file}": [f"{folder.replace('/', '.')}.{name}" for name in names]
    for folder, files in COMMON.items()
    for file, names in files.items()
}
JSON_TYPES = {f"google.protobuf.{name}" for name in COMMON["google/protobuf"]["struct"]}
BASE = """syntax = "proto3"; package shop.base;
message Id { optional string text = 1; repeated sint64 parts = 2; }
enum State { NEW = 0; PAID = 1; LOST = -1; }"""


def random_file(rng):
    """Returns the text of a file whose second message has fields of all types."""
    types = SCALARS + OWN + [name for names in FILES.values() for name in names]
    numbers = iter(rng.sample(range(1, 19_000), len(types) + 3))

    def field(kind, labels):
        number = next(numbers)
        return f"{rng.choice(labels).format(kind, rng.choice(KEYS))} f{number} = {number};"

    fields = [field(kind, ["{}", "optional {}", "repeated {}", "map<{1}, {0}>"]) for kind in types]
    choices = [field(kind, ["{}"]) for kind in rng.sample(types, 3)]
    imports = [f'import "{file}.proto";' for file in [*FILES, "base"]]
    return "\n".join([
        'syntax = "proto3"; package shop;', *imports,
        "message Tree { oneof value { string text = 1; Forest forest = 2; } map<string, Tree> named = 3; }",
        "message Order { message Line { enum Unit { PIECE = 0; KILO = 1; } Unit unit = 1; base.Id id = 2; }",
        *fields, "oneof choice {", *choices, "} }",
        "message Forest { repeated Tree trees = 1; }",
    ])  # fmt: skip


def compile_order(directory, text):
    """Compiles a file and `BASE` with protoc. Returns the class of its orders, and the texts by file name."""
    texts = {"order.proto": text, "base.proto": BASE}
    for name, content in texts.items():
        (directory / name).write_text(content)
    common = descriptor_pb2.FileDescriptorSet()
    package = confluent_kafka.schema_registry.__name__
    for file in FILES:
        module = f"{package}.{file}" if file.startswith("confluent") else file
        importlib.import_module(f"{module.replace('/', '.')}_pb2").DESCRIPTOR.CopyToProto(common.file.add())
    (directory / "common").write_bytes(common.SerializeToString())
    words = [f"--descriptor_set_in={directory}/common", f"-I{directory}", f"-o{directory}/all", "--include_imports"]
    run(sys.executable, "-m", "grpc_tools.protoc", *words, "order.proto")
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString((directory / "all").read_bytes()).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order")), texts


def fill(rng, message, depth=5):
    """Gives random values to most fields of a message."""
    match message.DESCRIPTOR.full_name:
        case "google.protobuf.Timestamp":
            message.FromMicroseconds(rng.randint(-62 * 10**15, 253 * 10**15))
        case "google.protobuf.Duration":
            message.FromNanoseconds(random_integer(rng, 64))
        case "confluent.type.Decimal":
            message.value, message.scale = rng.randbytes(rng.randint(1, 30)), rng.randrange(20)
        case _:
            for field in message.DESCRIPTOR.fields:
                if rng.random() < 0.8 and (depth or not field.message_type):
                    fill_field(rng, message, field, depth - 1)
    return message


def fill_field(rng, message, field, depth):
    value = getattr(message, field.name)
    if is_map(field):
        key, inner = field.message_type.fields
        for name in [random_scalar(rng, key) for _ in range(rng.randrange(3))]:
            if inner.message_type:
                fill(rng, value[name], depth)
            else:
                value[name] = random_scalar(rng, inner)
    elif field.is_repeated:
        for _ in range(rng.randrange(3)):
            if field.message_type:
                fill(rng, value.add(), depth)
            else:
                value.append(random_scalar(rng, field))
    elif field.message_type:
        fill(rng, value, depth).SetInParent()
    else:
        setattr(message, field.name, random_scalar(rng, field))


def random_scalar(rng, field):
    match field.cpp_type:
        case FieldDescriptor.CPPTYPE_INT32 | FieldDescriptor.CPPTYPE_INT64:
            return random_integer(rng, 32 if field.cpp_type == FieldDescriptor.CPPTYPE_INT32 else 64)
        case FieldDescriptor.CPPTYPE_UINT32 | FieldDescriptor.CPPTYPE_UINT64:
            bits = 32 if field.cpp_type == FieldDescriptor.CPPTYPE_UINT32 else 64
            return random_integer(rng, bits) % 2**bits
        case FieldDescriptor.CPPTYPE_FLOAT:
            return rng.randint(-4000, 4000) / 8
        case FieldDescriptor.CPPTYPE_DOUBLE:
            return rng.uniform(-1, 1) * 10.0 ** rng.randint(-300, 10)
        case FieldDescriptor.CPPTYPE_BOOL:
            return rng.random() < 0.5
        case FieldDescriptor.CPPTYPE_ENUM:
            return rng.choice(field.enum_type.values).number
        case _:
            return rng.randbytes(rng.randrange(5)) if field.type == FieldDescriptor.TYPE_BYTES else rng.choice(TEXTS)


def is_map(field):
    return field.message_type and field.message_type.GetOptions().map_entry


class JsonText:
    """Equals any text that has this JSON."""

    def __init__(self, value):
        self.value = value

    def __eq__(self, text):
        return isinstance(text, str) and exact(text) == self.value

    __hash__ = None

    def __repr__(self):
        return f"JSON of {self.value!r}"


def expected(message, around=None):
    """Returns a message as a search shows it or, given the names of the messages `around` it, as DuckDB finds it."""
    name, in_table = message.DESCRIPTOR.full_name, around is not None
    if in_table and name in {*around, *JSON_TYPES, "confluent.type.Decimal"}:
        return JsonText(expected(message))
    if name in JSON_TYPES:
        return exact(json_format.MessageToJson(message))
    if name.removeprefix("google.protobuf.") in WRAPPERS:
        return message.value if in_table else in_json(message.value)
    match name:
        case "google.protobuf.Timestamp":
            return message.ToDatetime(UTC) if in_table else message.ToJsonString()
        case "google.protobuf.Duration":
            return Decimal(message.ToJsonString().removesuffix("s"))
        case "confluent.type.Decimal":
            return Decimal(f"{int.from_bytes(message.value, signed=True)}e-{message.scale}")
        case "google.protobuf.Empty" if in_table:
            return True
    inner = [*around, name] if in_table else None
    return {field.name: of_field(message, field, inner) for field in message.DESCRIPTOR.fields}


def of_field(message, field, around):
    def one(field, value):
        if field.message_type:
            return expected(value, around)
        if field.enum_type:
            return field.enum_type.values_by_number[value].name
        return in_json(value) if around is None else value

    value = getattr(message, field.name)
    if is_map(field):
        texts = {key: key if isinstance(key, str) else str(key).lower() for key in value}
        return {text: one(field.message_type.fields[1], value[key]) for key, text in texts.items()}
    if field.is_repeated:
        return [one(field, element) for element in value]
    return None if field.has_presence and not message.HasField(field.name) else one(field, value)
