"""Tests of the packages and the alert rules, from outside.

    python3 tests/deploy/packages              all tests
    python3 tests/deploy/packages deb rules    those whose names contain one of these words

The packages are built from `target/release/klamm` (or `KLAMM_BINARY`), and installed on a copy of this machine that
runs its own systemd. That needs root. The first run builds nfpm, which takes about two minutes.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
