"""Measures how much the conversion of old record formats delays a current client, on one broker.

    python3 benches/conversion                              Klamm and Kafka 3.9, in about three minutes
    python3 benches/conversion klamm --codec gzip           one of them, with another codec
    python3 benches/conversion --seconds 1 --rounds 1       a short run

The current client is `klamm bench`. Beside it, another client reads or writes 20 MB of records a second, counted before
compression. That client runs once in the current format, which shows the cost of the traffic itself, and once in
format 1.

It measures `target/release/klamm` (or `KLAMM_BINARY`). Nothing else should run on the machine.
"""

import argparse
import sys
from pathlib import Path

sys.path.extend(str(Path(__file__).resolve().parents[2] / "tests" / folder) for folder in ["", "leaving", "mirror"])
from runner.install import enter_python
from runner.programs import ROOT

BROKERS = ["klamm", "kafka"]


def main() -> None:
    enter_python(ROOT / "tests/leaving/requirements.txt")
    from figures import Plan, measure
    from formats import OLD_CODECS

    parser = argparse.ArgumentParser(
        "python3 benches/conversion", None, __doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("brokers", nargs="*", metavar="BROKER", choices=BROKERS, help=", ".join(BROKERS))
    parser.add_argument("--seconds", type=int, default=4, help="duration of a round (4)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds for each figure (3)")
    parser.add_argument("--megabytes", type=float, default=20, help="the other client's MB a second (20)")
    parser.add_argument("--codec", choices=OLD_CODECS, default="lz4", help="the other client's codec (lz4)")
    given = parser.parse_args()
    if min(given.seconds, given.rounds, given.megabytes) <= 0:
        parser.error("--seconds, --rounds and --megabytes have to be above 0")
    measure(given.brokers or BROKERS, Plan(given.seconds, given.rounds, given.megabytes * 1e6, given.codec))


main()
