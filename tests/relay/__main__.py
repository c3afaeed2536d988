"""Tests of the relay, from outside.

    python3 tests/relay                                      all tests
    KLAMM_SEED=7 KLAMM_FAULTS=100 python3 tests/relay storm.   a longer storm

Each test starts three brokers from `target/release/klamm` (or `KLAMM_BINARY`). The clients are librdkafka and DuckDB.
Tests with an S3 server put each broker into a network namespace, and need root.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
