"""Tests of the image in a real Docker engine, which runs in namespaces of its own, without a route to the outside.

    python3 tests/deploy/docker                 all checks
    python3 tests/deploy/docker compose. java   those whose name or file contains one of these words

The image gets `target/release/klamm` (or `KLAMM_BINARY`). The checks need root, and mmdebstrap, which unpacks Docker
from Debian. They share one engine and its ports, so they run one at a time.
"""

import sys
from pathlib import Path

# For the packages `containers` and `runner`.
sys.path.extend(map(str, Path(__file__).resolve().parents[1:3]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
