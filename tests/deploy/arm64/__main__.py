"""Tests of the binary and the packages for arm64, on an x86-64 machine with qemu.

    python3 tests/deploy/arm64             all tests
    python3 tests/deploy/arm64 brokers.    those whose names contain one of these words

The first run cross-compiles a static, unoptimised binary, unless `KLAMM_ARM64_BINARY` names one. The binary for x86-64
is `target/release/klamm` (or `KLAMM_BINARY`). With both variables, the tests in `brokers` also run on arm64, and
emulate x86-64.
"""

import sys
from pathlib import Path

# The runner, the harness, and the helpers for packages.
sys.path.extend(str(Path(__file__).resolve().parents[2] / folder) for folder in ["", "deploy/packages"])
from runner import suite

suite.main(__doc__, Path(__file__).parent)
