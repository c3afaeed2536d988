"""Tests of the schema registry with other people's clients.

    python3 tests/registry                             all tests
    KLAMM_KILLS=50 python3 tests/registry failures.    kill more leaders

Each test starts brokers from `target/release/klamm` (or `KLAMM_BINARY`). The clients are Confluent's serializers for
Python and Node, the registry client of KafkaJS, and franz-go's `sr`. librdkafka carries the records of all four.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
