"""Measures a mirror beside MirrorMaker 2. Both copy from the same Apache Kafka, each to a new Klamm broker.

    python3 benches/mirror
    python3 benches/mirror idle     instead: the cost of 5,000 idle partitions on each side
    python3 benches/mirror switch   instead: the pause of a pipeline with 100 topics during a planned switch

It measures `target/release/klamm` (or `KLAMM_BINARY`), and takes five minutes. Nothing else should run on the machine.
"""

import importlib
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "mirror"])
from runner.install import enter_python
from runner.programs import ROOT

if sys.argv[1:] not in ([], ["idle"], ["switch"]):
    sys.exit(__doc__)
enter_python(ROOT / "tests/mirror/requirements.txt")
# As Kafka's start script has it.
importlib.import_module("kafkas").JAVA[:] = ["java", "-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]
importlib.import_module(sys.argv[1] if sys.argv[1:] else "figures").main()
