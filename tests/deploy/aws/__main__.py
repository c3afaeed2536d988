"""Tests of `deploy`: linters, and the real scripts with real brokers against a fake of AWS on loopback.

    python3 tests/deploy/aws                all checks
    python3 tests/deploy/aws lint roll      those whose name or file contains one of these words

Brokers come from `target/release/klamm` (or `KLAMM_BINARY`). The scripts need bash, curl and jq. `fake` contains the
services and machines, `checks` the checks.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))
from runner import suite

suite.main(__doc__, Path(__file__).parent, jobs=2)
