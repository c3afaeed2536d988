"""Tables contain the exact values of all Avro and Protobuf types: the smallest, the largest, and null."""

import base64
import json
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

import fastavro
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from bed import registry
from harness import records


class Row(dict):
    """The fields of a record, in contrast to a map: Trino returns only their values."""


DIGITS = Decimal("9999999999999999999999999999.9999999999")
# Trino rounds to milliseconds. The last half millisecond would be rounded into the next year.
FIRST, LAST = datetime(1, 1, 1, tzinfo=UTC), datetime(9999, 12, 31, 23, 59, 59, 999_499, UTC)
DAY = timedelta(days=1) // timedelta(microseconds=1)


def logical(plain, meaning, **more):
    return {"type": plain, "logicalType": meaning, **more}


# For each column: the type, the smallest and the largest value, and their values in the table if these differ.
AVRO = {
    "boolean": ("boolean", [False, True]),
    "int": ("int", [-(2**31), 2**31 - 1]),
    "long": ("long", [-(2**63), 2**63 - 1]),
    "float": ("float", [-(2.0**127), 2.0**-149]),
    "double": ("double", [-1.7976931348623157e308, 5e-324]),
    "bytes": ("bytes", [b"", bytes(range(256))]),
    "string": ("string", ["", "ä €\n😀"]),
    "fixed": ({"type": "fixed", "name": "Two", "size": 2}, [b"\0\0", b"\xff\xff"]),
    "enum": ({"type": "enum", "name": "State", "symbols": ["NEW", "DONE"]}, ["NEW", "DONE"]),
    "decimal": (logical("bytes", "decimal", precision=38, scale=10), [DIGITS.copy_negate(), DIGITS]),
    "date": (logical("int", "date"), [date.min, date.max]),
    "time_millis": (logical("int", "time-millis"), [time.min, time(23, 59, 59, 999_000)], [0, DAY - 1000]),
    "time_micros": (logical("long", "time-micros"), [time.min, time.max], [0, DAY - 1]),
    "timestamp_millis": (logical("long", "timestamp-millis"), [FIRST, LAST.replace(microsecond=999_000)]),
    "timestamp_micros": (logical("long", "timestamp-micros"), [FIRST, LAST]),
    "uuid": (
        logical("string", "uuid"), [UUID(int=0), UUID(int=2**128 - 1)], [str(UUID(int=0)), str(UUID(int=2**128 - 1))]
    ),
    "array": ({"type": "array", "items": ["null", "int"]}, [[], [None, 1]]),
    "map": ({"type": "map", "values": ["null", "string"]}, [{}, {"a": None, "b": "c"}]),
    "record": (
        {"type": "record", "name": "Line", "fields": [
            {"name": "sku", "type": ["null", "string"]},
            {"name": "counts", "type": {"type": "array", "items": "long"}},
        ]},
        [Row(sku=None, counts=[]), Row(sku="a", counts=[1, 2**40])],
    ),
    "union": (["null", "int", "string"], [7, "text"], [Row(int=7, string=None), Row(int=None, string="text")]),
}  # fmt: skip

# For each column: the number of the type in descriptors, then the same as above.
PROTOBUF = {
    "double": (1, [-1.7976931348623157e308, 5e-324]),
    "float": (2, [-(2.0**127), 2.0**-149]),
    "int64": (3, [-(2**63), 2**63 - 1]),
    "uint64": (4, [0, 2**64 - 1], [Decimal(0), Decimal(2**64 - 1)]),
    "int32": (5, [-(2**31), 2**31 - 1]),
    "fixed64": (6, [0, 2**64 - 1], [Decimal(0), Decimal(2**64 - 1)]),
    "fixed32": (7, [0, 2**32 - 1]),
    "bool": (8, [False, True]),
    "string": (9, ["", "ä €\n😀"]),
    "bytes": (12, [b"", bytes(range(256))]),
    "uint32": (13, [0, 2**32 - 1]),
    "sfixed32": (15, [-(2**31), 2**31 - 1]),
    "sfixed64": (16, [-(2**63), 2**63 - 1]),
    "sint32": (17, [-(2**31), 2**31 - 1]),
    "sint64": (18, [-(2**63), 2**63 - 1]),
}


def test_tables_keep_the_exact_values_of_all_avro_and_protobuf_types(world):
    schemas = world.registry()
    store = world.bucket()
    cluster = world.cluster(store, klamm_schema_registry_url=schemas.url)
    trino = world.trino(store) if world.either(False, True) else None
    for number, topic, types, encoded in [(1, "avro", AVRO, in_avro), (2, "protobuf", PROTOBUF, in_protobuf)]:
        cluster.create(topic, klamm_table_enable="true", klamm_table_value_format=topic, klamm_table_flush_ms=1000)
        schemas.schemas[number], values = encoded(types)
        framed = [registry.frame(number, value) for value in values]
        records.produce(cluster, topic, range(3), value=framed.__getitem__)
        cluster.wait_for_rows(topic, 3)

        expected = [[kind[-1][nth] for kind in types.values()] for nth in range(2)] + [[None] * len(types)]
        # Trino prints only as many digits of a float as are necessary to distinguish it from others.
        columns = ", ".join(f'CAST("{name}" AS double)' if name == "float" else f'"{name}"' for name in types)
        query = f"SELECT {columns} FROM {{table}} ORDER BY kafka_offset"
        compare("DuckDB", types, world.duckdb(cluster, store, topic).rows(query), expected)
        if trino:
            trino.define(cluster, topic)
            compare("Trino", types, trino.rows(query.format(table=topic)), in_trino(expected))
    engines = "DuckDB and Trino" if trino else "DuckDB"
    return f"{len(AVRO)} types of Avro and {len(PROTOBUF)} of Protobuf are right in {engines}"


def compare(engine, types, rows, expected):
    assert len(rows) == len(expected), f"{engine} finds {len(rows)} rows, not {len(expected)}"
    for row, values in zip(rows, expected, strict=True):
        wrong = [
            f"{name}: {found!r}, not {value!r}"
            for name, found, value in zip(types, row, values, strict=True)
            if found != value
        ]
        assert not wrong, f"{engine} finds {'; '.join(wrong)}"


def in_avro(types):
    """Returns the schema and three encoded values."""
    fields = [
        {"name": name, "type": kind if isinstance(kind, list) else ["null", kind]} for name, (kind, *_) in types.items()
    ]
    schema = {"type": "record", "name": "All", "fields": fields}
    parsed = fastavro.parse_schema(schema)
    full = [{name: values[nth] for name, (_, values, *_) in types.items()} for nth in range(2)]
    return json.dumps(schema), [registry.avro(parsed, value) for value in [*full, {}]]


def in_protobuf(types):
    """Like `in_avro`, with the index of the message type before each value."""
    file = descriptor_pb2.FileDescriptorProto(name="all.proto", syntax="proto2")
    message = file.message_type.add(name="All")
    for number, (name, (kind, *_)) in enumerate(types.items(), 1):
        message.field.add(name=name, number=number, type=kind, label=1)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    make = message_factory.GetMessageClass(pool.FindMessageTypeByName("All"))
    full = [make(**{name: values[nth] for name, (_, values, *_) in types.items()}) for nth in range(2)]
    schema = base64.b64encode(file.SerializeToString()).decode()
    return schema, [b"\0" + value.SerializeToString() for value in [*full, make()]]


def in_trino(value):
    """Converts a value to the form in Trino's JSON responses."""
    match value:
        case list():
            return [in_trino(element) for element in value]
        case Row():
            return [in_trino(field) for field in value.values()]
        case bytes():
            return base64.b64encode(value).decode()
        case datetime():
            return value.replace(tzinfo=None).isoformat(" ", "milliseconds")
        case date():
            return value.isoformat()
        case Decimal():
            return f"{value:f}"
        case _:
            return value
