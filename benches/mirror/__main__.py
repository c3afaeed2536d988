"""Measures a mirror beside MirrorMaker 2. Both copy from the same Apache Kafka, each to a new Klamm broker.

    python3 benches/mirror
    python3 benches/mirror idle     instead: the cost of 5,000 idle partitions on each side

It measures `target/release/klamm` (or `KLAMM_BINARY`), and takes five minutes. Nothing else should run on the machine.
"""

import importlib
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "mirror"])
from runner.install import enter_python
from runner.programs import ROOT

enter_python(ROOT / "tests/mirror/requirements.txt")
# As Kafka's start script has it.
importlib.import_module("kafkas").JAVA[:] = ["java", "-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]
importlib.import_module("idle" if sys.argv[1:] == ["idle"] else "figures").main()
