"""Runs the commands of `docs/tutorial.md`, and compares their output with the page.

    python3 tests/tutorial          all tests
    python3 tests/tutorial short    those that need neither Java nor Go

`page.py` has the rules for the page's code blocks. The broker is `target/release/klamm` (or `KLAMM_BINARY`).
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
