"""Klamm accepts, prints and compares Avro schemas as Apache Avro's Java library does."""

import collections
import json

from avro_schemas import SHARED, Generator
from choices import Choices
from judges import PAIRS, SEED, ask_java, ask_klamm

PAIRS_AT_ONCE = 20_000


def test_texts_and_verdicts_are_those_of_java():
    outcomes = collections.Counter()
    differences = []
    for start in range(0, PAIRS, PAIRS_AT_ONCE):
        pairs = [generate(number) for number in range(start, min(start + PAIRS_AT_ONCE, PAIRS))]
        for pair, ours, theirs in zip(pairs, ask_klamm(pairs), ask_java("AvroJudge", pairs), strict=True):
            outcomes[outcome(theirs)] += 1
            if comparable(ours) != comparable(theirs):
                differences.append(json.dumps({"pair": pair, "Klamm": ours, "Java": theirs}))
    assert not differences, f"{len(differences)} of {PAIRS} pairs differ, such as\n{min(differences, key=len)}"
    assert len(outcomes) == 5 and min(outcomes.values()) > PAIRS / 50, f"the generator is one-sided: {outcomes}"
    return ", ".join(f"{count} {name}" for name, count in outcomes.most_common())


def generate(number):
    seed = SEED * 2**32 + number
    change = [0.1, 0.2, 0.3][number % 3]
    return {
        "kind": "AVRO",
        "old": json.dumps(Generator().any_type(Choices(seed))),
        "new": json.dumps(Generator().any_type(Choices(seed, change)), indent=1, ensure_ascii=False),
        "references": [{"name": SHARED["name"], "text": json.dumps(SHARED)}],
    }


def comparable(answer):
    """Leaves out the wording of errors, and what only Klamm answers."""
    texts = [answer[side].get(form) for side in ("old", "new") for form in ("canonical", "resolved")]
    return [*texts, outcome(answer)]


def outcome(answer):
    if "backward" not in answer:
        return "with an invalid schema"
    directions = [direction for direction in ("backward", "forward") if answer[direction]]
    return " and ".join(directions) or "incompatible"
