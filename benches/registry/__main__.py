"""Measures the schema registry of one broker: its start, memory, lookups and registrations.

    python3 benches/registry
    python3 benches/registry --baseline klamm-old   also compare the memory of brokers without schemas
    python3 benches/registry --versions             only Protobuf subjects with 100 and 1,000 large versions

It measures `target/release/klamm` (or `KLAMM_BINARY`), and takes two minutes. Nothing else should run on the machine.
"""

import argparse
import importlib
import os
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "registry"])
from runner.install import enter_python
from runner.programs import ROOT

parser = argparse.ArgumentParser(
    prog="python3 benches/registry", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
)
parser.add_argument("--schemas", type=int, default=100_000, metavar="N", help="store N schemas (100000)")
parser.add_argument("--runs", type=int, default=5, metavar="N", help="start each broker N times (5)")
parser.add_argument("--baseline", type=Path, metavar="FILE", help="a `klamm` from before the registry")
parser.add_argument("--versions", action="store_true", help="measure subjects with many versions instead")
given = parser.parse_args()
if min(given.schemas, given.runs) < 1:
    parser.error("--schemas and --runs have to be at least 1")
if given.baseline and not (given.baseline.is_file() and os.access(given.baseline, os.X_OK)):
    parser.error(f"{given.baseline} is not a program")

enter_python(ROOT / "tests/registry/requirements.txt")
if given.versions:
    importlib.import_module("versions").main()
else:
    importlib.import_module("figures").main(given.schemas, given.runs, given.baseline)
