"""Tests of `deploy`: linters, and the real scripts with real brokers against a fake of AWS on loopback.

    python3 tests/deploy/aws                all checks
    python3 tests/deploy/aws lint roll      those whose name or file contains one of these words

Brokers come from `target/release/klamm` (or `KLAMM_BINARY`). The scripts need bash, curl and jq. `fake` contains the
services and machines, `checks` the checks.
"""

import argparse
import concurrent.futures
import importlib
import inspect
import multiprocessing
import pathlib
import shutil
import sys
import time
import traceback

import install


def main():
    arguments = argparse.ArgumentParser(
        prog="python3 tests/deploy/aws", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    arguments.add_argument("names", nargs="*", metavar="NAME", help="a part of the name of a check or of its file")
    arguments.add_argument("--jobs", type=int, default=2, metavar="N", help="run this many checks at a time")
    arguments.add_argument("--list", action="store_true", help="list the checks")
    given = arguments.parse_args()
    install.python_packages()
    checks = all_checks()
    if unknown := [part for part in given.names if not any(part in name for name in checks)]:
        arguments.error(f"no check has {', '.join(unknown)} in its name; --list shows them")
    wanted = [name for name in checks if not given.names or any(part in name for part in given.names)]
    if given.list:
        print("\n".join(wanted))
        return
    if not all(name.startswith("lint.") for name in wanted):
        if not install.klamm().is_file():
            arguments.error(f"there is no {install.klamm()}: build it, or set KLAMM_BINARY")
        if missing := [name for name in ["curl", "jq", "flock"] if not shutil.which(name)]:
            arguments.error(f"install {', '.join(missing)}")
    # With the other start methods, a process cannot import functions of a program that is a folder.
    with concurrent.futures.ProcessPoolExecutor(given.jobs, multiprocessing.get_context("fork")) as pool:
        passed = sum(pool.map(passes, wanted))
    print(f"{passed} passed, {len(wanted) - passed} failed")
    sys.exit(0 if passed == len(wanted) else 1)


def all_checks():
    """Maps `file.function` to the function, for all functions in `checks` that do not begin with an underscore."""
    checks = {}
    for path in sorted(pathlib.Path(__file__).parent.glob("checks/*.py")):
        module = importlib.import_module(f"checks.{path.stem}")
        for name, value in vars(module).items():
            if inspect.isfunction(value) and value.__module__ == module.__name__ and not name.startswith("_"):
                checks[f"{path.stem}.{name}"] = value
    return checks


def passes(name):
    """Runs one check and prints its result."""
    started = time.monotonic()
    try:
        all_checks()[name]()
        verdict, details = "PASS", ""
    except Exception as error:
        verdict, details = "FAIL", f"\n{error!r}\n{traceback.format_exc()}"
    print(f"{verdict} {name} ({time.monotonic() - started:.0f} s){details}", flush=True)
    return verdict == "PASS"


if __name__ == "__main__":
    main()
