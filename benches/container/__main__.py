"""Measures the time from `docker run` to the first acknowledged record, with a new volume and a new topic.

    python3 benches/container

It measures `target/release/klamm` (or `KLAMM_BINARY`), and needs what `tests/deploy/docker` needs. Nothing else should
run on the machine.
"""

import statistics
import sys
import time
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / folder) for folder in ["tests", "tests/deploy"])
from containers.engine import new_engine

RUNS = 20


def report(what: str, seconds: list[float]) -> None:
    print(f"{what}: median {statistics.median(seconds):.2f} s, longest {max(seconds):.2f} s")


def main() -> None:
    returned = []
    acknowledged = []
    with new_engine() as engine:
        for _ in range(RUNS):
            start = time.monotonic()
            container = engine.docker("run", "--detach", "--publish", "9092:9092", "klamm")
            returned.append(time.monotonic() - start)
            engine.klamm("produce", "first", stdin="a record\n")
            acknowledged.append(time.monotonic() - start)
            engine.docker("rm", "--force", "--volumes", container)
    report("`docker run` returns", returned)
    report("the record is acknowledged", acknowledged)


if sys.argv[1:]:
    sys.exit(__doc__)
main()
