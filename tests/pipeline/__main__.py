"""Tests of the ports for devices and of push delivery, from outside.

    python3 tests/pipeline               all tests
    python3 tests/pipeline mqtt push     those whose names contain one of these words

Each test starts brokers from `target/release/klamm` (or `KLAMM_BINARY`). The clients are those of others: curl, AWS's
SDKs, Mosquitto, Paho and MQTT.js. Their libraries also check the signatures and events that Klamm sends.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent, jobs=2)
