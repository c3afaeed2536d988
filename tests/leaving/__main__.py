"""Tests of what a team brings along from Kafka 3 or MSK: old clients, topic managers, monitors and IAM roles.

    python3 tests/leaving                all tests
    python3 tests/leaving comparison.    those whose names contain one of these words

Each test starts brokers from `target/release/klamm` (or `KLAMM_BINARY`). The oracle is Apache Kafka 3.9 from Maven.
`SEED` chooses the sequences of the comparison.
"""

import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
# The clusters are those of the mirrors' tests.
sys.path += [str(TESTS), str(TESTS / "mirror")]
from runner import suite  # noqa: E402

suite.main(__doc__, Path(__file__).parent)
