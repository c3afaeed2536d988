"""A reader that Klamm calls compatible accepts the writer's values, according to the validator `jsonschema`.

The schemas avoid the rules that are known to promise less: `oneOf`, defaults, patterns of properties, and keywords
without their `type`."""

import itertools
import json

from jsonschema import Draft202012Validator

from choices import Choices
from judges import PAIRS, SEED, ask_klamm

SCALARS = [None, True, 0, 1, 2, 3, 4, 1.5, "", "a", "ab", "bbb"]
VALUES = [
    *SCALARS,
    [],
    {},
    *([value] for value in [*SCALARS, [], {}]),
    *({name: value} for name in "abc" for value in [*SCALARS, [], {}]),
    *map(list, itertools.product([None, 2, "a"], repeat=2)),
    *({"a": first, "b": second} for first, second in itertools.product([None, 2, "a"], repeat=2)),
]
NUMBER_LIMITS = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]
LIMITS = {
    "null": [],
    "integer": NUMBER_LIMITS,
    "number": NUMBER_LIMITS,
    "string": ["minLength", "maxLength"],
    "array": ["minItems", "maxItems"],
    "object": ["minProperties", "maxProperties"],
}


def test_a_compatible_reader_accepts_the_values_of_the_writer():
    # The validator is slow, so this test takes fewer pairs than that of Avro.
    seeds = range(SEED * 2**32, SEED * 2**32 + PAIRS // 5)
    pairs = [{"kind": "JSON", "old": text(Choices(seed)), "new": text(Choices(seed, change=0.15))} for seed in seeds]
    widened = 0
    for pair, answer in zip(pairs, ask_klamm(pairs), strict=True):
        if pair["old"] == pair["new"]:
            assert answer["backward"], pair
        elif answer["backward"] or answer["forward"]:
            old, new = accepted(pair["old"]), accepted(pair["new"])
            assert not answer["backward"] or old <= new, f"the new schema refuses {old - new}: {pair}"
            assert not answer["forward"] or new <= old, f"the old schema refuses {new - old}: {pair}"
            widened += old != new
    assert widened > len(pairs) / 20
    return f"in {widened} of {len(pairs)} pairs, a compatible reader accepts more values than the writer"


def accepted(schema):
    validator = Draft202012Validator(json.loads(schema))
    return {json.dumps(value) for value in VALUES if validator.is_valid(value)}


def text(choices):
    return json.dumps({"$schema": "https://json-schema.org/draft/2020-12/schema"} | generate(choices, 0))


def generate(choices, depth):
    parts = [choices.part() for _ in range(3)]
    nested = ["array", "object", "object", "anyOf", "allOf", "not"] if depth < 2 else []
    kind = choices.pick(["null", "integer", "number", "string", "enum", *nested])
    if kind == "enum":
        return {"enum": choices.some(SCALARS, 0.3)}
    if kind == "not":
        return {"not": generate(parts[0], depth + 1)}
    if kind in ("anyOf", "allOf"):
        return {kind: [generate(part, depth + 1) for part in choices.some(parts, 0.7) or parts]}
    keywords = {limit: choices.pick([1, 2, 3]) for limit in LIMITS[kind]}
    schema = {"type": choices.pick([kind, kind, [kind, "boolean"]])}
    if kind in ("array", "object"):
        first, second, others = (content(part, depth) for part in parts)
        if kind == "array":
            keywords |= {"prefixItems": choices.pick([[first], [first, second]]), "items": others, "uniqueItems": True}
        else:
            schema["properties"] = dict(choices.some([("a", first), ("b", second)], 0.7))
            keywords["required"] = choices.some(list(schema["properties"]), 0.5)
            keywords |= {"additionalProperties": others, "dependentRequired": {"a": ["b"]}}
    return schema | dict(choices.some(list(keywords.items()), 0.35))


def content(choices, depth):
    schema = generate(choices.part(), depth + 1)
    return choices.pick([schema, schema, schema, True, False, {"$ref": "#"}])
