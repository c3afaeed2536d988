"""Tests of the packages and the alert rules, from outside.

    python3 tests/deploy/packages              all tests
    python3 tests/deploy/packages deb rules    those whose names contain one of these words

The packages are built from `target/release/klamm` (or `KLAMM_BINARY`), and installed on a copy of this machine that
runs its own systemd. That needs root. The first run builds nfpm, which takes about two minutes.
"""

import argparse
import collections
import importlib
import signal
import sys
import time
import traceback
from collections.abc import Callable

import tools

MODULES = ["contents", "lookups", "service", "alarms"]


def main() -> None:
    arguments = argparse.ArgumentParser(
        prog="python3 tests/deploy/packages", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    arguments.add_argument("names", nargs="*", metavar="NAME", help="a part of the names of tests")
    arguments.add_argument("--list", action="store_true", help="list the tests")
    given = arguments.parse_args()
    tools.python_packages()
    tests = {
        f"{module}.{name.removeprefix('test_')}": test
        for module in MODULES
        for name, test in vars(importlib.import_module(module)).items()
        if name.startswith("test_")
    }
    if unknown := [word for word in given.names if not any(word in name for name in tests)]:
        arguments.error(f"no test is called {', '.join(unknown)}; --list shows all")
    wanted = [name for name in tests if not given.names or any(word in name for word in given.names)]
    if given.list:
        print(*wanted, sep="\n")
        return
    # Cleans up as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    verdicts = collections.Counter(verdict(name, tests[name]) for name in wanted)
    # The summary line of test runners, for programs that count tests.
    skipped = f", {verdicts['SKIP']} skipped" if verdicts["SKIP"] else ""
    print(f"{verdicts['PASS']} passed, {verdicts['FAIL']} failed{skipped}")
    sys.exit(1 if verdicts["FAIL"] else 0)


def verdict(name: str, test: Callable[[], None]) -> str:
    """Runs one test and prints its result. Returns PASS, FAIL or SKIP."""
    started = time.monotonic()
    try:
        test()
        result, problem = "PASS", ""
    except tools.Skipped as reason:
        print(f"{name} ... skipped ({reason})", flush=True)
        return "SKIP"
    except Exception as error:
        result, problem = "FAIL", f"{error!r}\n{traceback.format_exc()}"
    print(f"{result} {name} ({time.monotonic() - started:.0f} s)\n{problem}", end="", flush=True)
    return result


if __name__ == "__main__":
    main()
