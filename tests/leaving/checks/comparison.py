"""Kafka 3.9 and Klamm give the same responses to the versions that Kafka 4 has removed.

    SEED=7 python3 tests/leaving comparison.    other sequences, or those of a failure again

`cases` has the requests, and `differences.py` the intended differences.
"""

import os

from cases import admin, records
from pair import Pair
from testbed import Testbed

SEED = int(os.environ.get("SEED", "1"))


def compare(size, cases, sequences, steps):
    with Testbed() as bed:
        pair = Pair(bed, size)
        for case in cases:
            case(pair)
        for seed in range(SEED, SEED + sequences):
            records.sequence(pair, seed, steps)
        return pair.verdict()


def test_one_broker_answers_old_requests_as_kafka_does():
    return compare(1, admin.CASES + records.CASES, sequences=2, steps=60)


def test_three_brokers_answer_old_requests_as_kafka_does():
    return compare(3, admin.CASES + records.CASES, sequences=8, steps=100)


def test_long_sequences_agree_with_kafka():
    return compare(1, [], sequences=30, steps=150)
