"""Compares Klamm's rules for schemas with other people's programs.

    python3 tests/schemas                                          all tests, with 5,000 generated pairs
    SEED=7 KLAMM_SCHEMA_PAIRS=100000 python3 tests/schemas   other pairs, and more

The judges are Apache Avro for Java, protoc, Square's Wire and Python's jsonschema. Klamm's side is the program
`target/debug/judge-schemas`, which `cargo ci build` compiles for `cargo ci exec`.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
