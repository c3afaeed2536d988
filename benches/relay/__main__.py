"""Measures the relay with three zones and an S3 server that answers after 50 ms, and once in a hundred after 2 s.

    python3 benches/relay                                   all parts, in about ten minutes
    python3 benches/relay bytes latency                     some parts
    python3 benches/relay --seconds 2 --rounds 1 --load 0.2   a short run with a fifth of the load

It measures `target/release/klamm` (or `KLAMM_BINARY`), and needs root. Nothing else should run on the machine.
"""

import argparse
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "relay"])
from runner.install import enter_python
from runner.programs import ROOT, Skipped


def main() -> None:
    enter_python(ROOT / "tests/relay/requirements.txt")
    import figures
    import producers
    from stand import Plan, started

    parts = {
        "bytes": figures.bytes_between_zones,
        "latency": figures.latency,
        "failover": figures.failover,
        "requests": figures.requests,
        "java": producers.java,
        "librdkafka": producers.librdkafka,
    }
    parser = argparse.ArgumentParser(
        "python3 benches/relay", None, __doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(parts))
    parser.add_argument("--seconds", type=int, default=6, help="duration of a round (6)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds for each figure (3)")
    parser.add_argument("--load", type=float, default=1, help="factor for all rates (1)")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting of the brokers")
    given = parser.parse_args()
    if unknown := set(given.parts) - set(parts):
        parser.error(f"there is no part {unknown.pop()}")
    if min(given.seconds, given.rounds, given.load) <= 0:
        parser.error("--seconds, --rounds and --load have to be above 0")
    if not all("=" in setting for setting in given.set):
        parser.error("--set needs NAME=VALUE")
    plan = Plan(given.seconds, given.rounds, given.load, dict(setting.split("=", 1) for setting in given.set))
    names = given.parts or list(parts)
    if "java" in names:
        # The namespaces reach no package registry.
        producers.java_command()
    for name in names:
        with started(plan) as stand:
            parts[name](stand)


try:
    main()
except Skipped as reason:
    sys.exit(f"error: the benchmark {reason}")
