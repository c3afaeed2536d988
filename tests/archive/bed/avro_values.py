"""Generates Avro schemas and values, and says how tables and searches have to show a value."""

import base64
import itertools
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import avro.io

TEXTS = ["", "a", "ä €\n😀", '"\\', "x" * 200]
MICROSECOND = timedelta(microseconds=1)
PLAIN = ["boolean", "int", "long", "float", "double", "bytes", "string"]
LOGICAL = [
    {"type": "int", "logicalType": "date"},
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "time-micros"},
    {"type": "long", "logicalType": "timestamp-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 0},
    # As Kafka Connect declares decimals of unknown size.
    {"type": "bytes", "logicalType": "decimal", "precision": 64, "scale": 4},
    {"type": "bytes", "logicalType": "decimal", "precision": 65, "scale": 30},
]


def random_schema(rng):
    """Returns a record with fields of all kinds."""
    numbers = itertools.count()

    def record(types):
        fields = [{"name": f"f{next(numbers)}", "type": kind} for kind in types]
        return {"type": "record", "name": f"r{next(numbers)}", "namespace": "shop", "fields": fields}

    def nested(depth):
        match rng.randrange(8 if depth else 3):
            case 0:
                return rng.choice(PLAIN + LOGICAL)
            case 1:
                return {"type": "enum", "name": f"e{next(numbers)}", "symbols": ["NEW", "PAID", "LOST"]}
            case 2:
                return {"type": "fixed", "name": f"x{next(numbers)}", "size": rng.randint(1, 20)}
            case 3:
                return {"type": "array", "items": nested(depth - 1)}
            case 4:
                return {"type": "map", "values": nested(depth - 1)}
            case 5:
                return record([nested(depth - 1) for _ in range(rng.randint(1, 4))])
            case 6:
                return rng.sample(["null", rng.choice(PLAIN + LOGICAL)], 2)
            case _:
                # No value matches two of these, so that the branch is known.
                records = [record(["int", nested(depth - 1)]) for _ in range(2)]
                return rng.sample(["null", "long", "string", *records], 5)

    return record(PLAIN + LOGICAL + [nested(3) for _ in range(12)])


def random_value(rng, schema):
    """Returns a value of a schema that Avro's library has parsed."""
    match kind_of(schema):
        case "null":
            return None
        case "boolean":
            return rng.random() < 0.5
        case "int" | "long":
            return random_integer(rng, 32 if schema.type == "int" else 64)
        case "float":
            return rng.randint(-4000, 4000) / 8
        case "double":
            return rng.uniform(-1, 1) * 10.0 ** rng.randint(-300, 300)
        case "bytes" | "fixed":
            return rng.randbytes(schema.size if schema.type == "fixed" else rng.randrange(5))
        case "string":
            return rng.choice(TEXTS)
        case "enum":
            return rng.choice(schema.symbols)
        case "decimal":
            digits = rng.randint(1, 38 if schema.precision == 64 else schema.precision)
            return Decimal(f"{rng.randrange(1 - 10**digits, 10**digits)}e-{schema.scale}")
        case "date":
            return date.fromordinal(rng.randint(1, date.max.toordinal()))
        case "time-millis" | "time-micros" | "timestamp-millis" | "timestamp-micros" as kind:
            moment = datetime(1, 1, 2, tzinfo=UTC) + rng.randrange(9998 * 365 * 86400 * 10**6) * MICROSECOND
            moment -= (moment.microsecond % 1000 if kind.endswith("millis") else 0) * MICROSECOND
            return moment if kind.startswith("timestamp") else moment.time()
        case "array":
            return [random_value(rng, schema.items) for _ in range(rng.randrange(4))]
        case "map":
            return {key: random_value(rng, schema.values) for key in rng.sample(TEXTS, rng.randrange(4))}
        case "record":
            return {field.name: random_value(rng, field.type) for field in schema.fields}
        case "union":
            return random_value(rng, rng.choice(schema.schemas))


def random_integer(rng, bits):
    low, high = -(2 ** (bits - 1)), 2 ** (bits - 1) - 1
    return rng.choice([low, high, 0, rng.randint(low, high) >> rng.randrange(bits)])


def kind_of(schema):
    return getattr(schema, "logical_type", schema.type)


def expected(schema, value, in_table):
    """Returns a value as DuckDB finds it in a table, or as a search shows it."""
    match kind_of(schema), value:
        case _, None:
            return None
        case "array", _:
            return [expected(schema.items, one, in_table) for one in value]
        case "map", _:
            return {key: expected(schema.values, one, in_table) for key, one in value.items()}
        case "record", _:
            return {field.name: expected(field.type, value[field.name], in_table) for field in schema.fields}
        case "union", _:
            return of_union([one for one in schema.schemas if one.type != "null"], value, in_table)
        case "decimal", _ if in_table and schema.precision == 65:
            return f"{value:f}"
        case _, time() if in_table:
            return (datetime.combine(date.min, value) - datetime.min) // MICROSECOND
        case _:
            return value if in_table else in_json(value)


def of_union(branches, value, in_table):
    if len(branches) == 1:
        return expected(branches[0], value, in_table)
    (branch,) = [one for one in branches if avro.io.validate(one, value)]
    inner = expected(branch, value, in_table)
    if in_table:
        return {getattr(one, "name", one.type): inner if one is branch else None for one in branches}
    return {branch.name: inner} if branch.type == "record" else inner


def in_json(value):
    """Returns a value without nested ones as a search shows it."""
    match value:
        case float():
            return Decimal(repr(value))
        case bytes():
            return base64.b64encode(value).decode()
        case datetime() | time():
            digits = "microseconds" if value.microsecond % 1000 else "milliseconds" if value.microsecond else "seconds"
            return value.isoformat(timespec=digits).replace("+00:00", "Z")
        case date():
            return value.isoformat()
        case _:
            return value
