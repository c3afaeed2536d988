"""Measures devices on bad networks, and push delivery beside a record that fails and to a slow service.

    python3 benches/devices                 all parts, in about 15 minutes
    python3 benches/devices uploads slowest reconnect push slow_service

It measures `target/release/klamm` (or `KLAMM_BINARY`). Nothing else should run on the machine.
"""

import importlib
import resource
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "pipeline"])
from runner.install import enter_python
from runner.programs import ROOT

PARTS = ["uploads", "slowest", "reconnect", "push", "slow_service"]

if not set(sys.argv[1:]) <= set(PARTS):
    sys.exit(__doc__)
enter_python(ROOT / "tests/pipeline/requirements.txt")
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
for part in sys.argv[1:] or PARTS:
    importlib.import_module(part).main()
