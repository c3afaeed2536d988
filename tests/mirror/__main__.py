"""Tests of mirrors, from outside.

    python3 tests/mirror                 all tests
    python3 tests/mirror standby.        those whose names contain one of these words

Each test starts brokers from `target/release/klamm` (or `KLAMM_BINARY`). The sources are Apache Kafka 4.4, 3.9, 3.7
and 2.8 from Maven, and Klamm. The clients are Kafka's own, librdkafka, Sarama, boto3 and Mosquitto.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
