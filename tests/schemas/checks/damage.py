"""A damaged schema is refused, or printed as a text that stays the same when it is parsed and printed again."""

import base64
import json
import random
import re

from choices import Choices
from judges import PAIRS, SEED, ask_klamm

from . import avro, json_schema, protobuf


def test_a_damaged_schema_is_refused_or_has_a_stable_text():
    chance = random.Random(SEED)
    files = [protobuf.pair(name) for name in ("second.proto", "third.proto")]
    pairs = []
    for number in range(PAIRS // 50):
        text = json_schema.text(Choices(number))
        for pair in [avro.generate(number), {"kind": "JSON", "old": text, "new": text}]:
            pairs += [pair | {"old": damage_text(pair["old"], chance)} for _ in range(5)]
        file = chance.choice(files)
        pairs.append(file | {"old": damage_text(file["old"], chance), "new": damage_descriptor(file["new"], chance)})
    printed = [
        pair | {"old": answer[side]["canonical"], "new": answer[side]["normalized"]}
        for pair, answer in zip(pairs, ask_klamm(pairs), strict=True)
        for side in ("old", "new")
        # Java's texts of Avro are not stable: a name without a namespace is printed as if it had the enclosing one.
        if "error" not in answer[side] and pair["kind"] != "AVRO"
    ]
    assert {pair["kind"] for pair in printed} == {"JSON", "PROTOBUF"}
    for pair, answer in zip(printed, ask_klamm(printed), strict=True):
        assert answer["old"].get("canonical") == pair["old"], json.dumps([answer["old"].get("error"), pair["old"]])
        assert answer["new"].get("normalized") == pair["new"], json.dumps([answer["new"].get("error"), pair["new"]])
    return f"{len(pairs)} pairs"


def damage_text(text, chance):
    """Removes a token, or replaces it with another one of the same kind."""
    pattern = chance.choice([r"\w+", r"\d+", r'"[^"]*"', r"\S"])
    tokens = list(re.finditer(pattern, text)) or list(re.finditer(r"\S", text))
    token = chance.choice(tokens)
    replacement = chance.choice(["", "-1", "2147483647", *(other[0] for other in chance.choices(tokens, k=6))])
    return text[: token.start()] + replacement + text[token.end() :]


def damage_descriptor(text, chance):
    descriptor = bytearray(base64.b64decode(text))
    descriptor[chance.randrange(len(descriptor))] ^= 1 << chance.randrange(8)
    return base64.b64encode(descriptor).decode()
