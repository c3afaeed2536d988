"""Acceptance tests of the archive, from outside.

    python3 tests/archive                  all checks in their short form: some minutes
    python3 tests/archive --full T4 T6     two of them in their full length and size
    python3 tests/archive --store minio T1

Each check starts brokers from `target/release/klamm` (or `KLAMM_BINARY`), and uses only programs of others to examine
them: Kafka's console tools, librdkafka, DuckDB, Trino. `bed` contains the common test environment, `checks` has one
file for each check.
"""

import argparse
import concurrent.futures
import importlib
import multiprocessing
import pathlib
import sys
import time
import traceback

from bed import install


def main():
    checks = sorted(path.stem for path in pathlib.Path(__file__).parent.glob("checks/t*.py"))
    names = {check.split("_")[0].replace("t0", "t").upper(): check for check in checks}
    arguments = argparse.ArgumentParser(
        prog="python3 tests/archive", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    arguments.add_argument("checks", nargs="*", metavar="CHECK", help=" ".join(names))
    arguments.add_argument("--full", action="store_true", help="run the checks in their full length and size")
    arguments.add_argument("--jobs", type=int, default=1, metavar="N", help="run this many checks at a time")
    arguments.add_argument("--store", default="versitygw", choices=["versitygw", "minio"], help="the S3 server")
    arguments.add_argument("--list", action="store_true", help="list the checks")
    arguments.add_argument("--write-release", metavar="NAME", help="write the data of this build to tests/released")
    given = arguments.parse_args()
    wanted = [name.upper() for name in given.checks] or list(names)
    if unknown := set(wanted) - set(names):
        arguments.error(f"there is no check {', '.join(sorted(unknown))}; there are {', '.join(names)}")
    install.python_packages()
    if given.write_release:
        write_release(given.write_release)
    elif given.list:
        for name in wanted:
            print(f"{name:4} {title(names[name])}")
    else:
        sys.exit(0 if all_pass({name: names[name] for name in wanted}, given) else 1)


def all_pass(modules, given):
    """Runs checks, `given.jobs` at a time, and prints their results."""
    # With the other start methods, a process cannot import functions of a program that is a folder.
    fork = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(given.jobs, fork) as pool:
        running = [pool.submit(passes, name, modules[name], given.store, given.full) for name in modules]
        passed = sum(check.result() for check in running)
    # The summary line of test runners, for programs that count tests.
    print(f"{passed} passed, {len(modules) - passed} failed")
    return passed == len(modules)


def title(module):
    """The first sentence of a check's documentation."""
    return importlib.import_module(f"checks.{module}").__doc__.strip().split("\n\n")[0].replace("\n", " ")


def write_release(name):
    from bed import release
    from bed.world import World

    with World("release", "versitygw", is_full=False) as world:
        release.write(world, name)


def passes(name, module, store, is_full):
    """Runs one check and prints its result."""
    from bed.world import World

    started = time.monotonic()
    with World(name, store, is_full) as world:
        try:
            found = importlib.import_module(f"checks.{module}").check(world)
            verdict = "PASS"
        except Exception as error:
            trace = traceback.extract_tb(error.__traceback__)
            places = [f"{pathlib.Path(at.filename).name}:{at.lineno}" for at in trace]
            found = f"{error or type(error).__name__} ({' '.join(places[1:])}); logs are in {world.directory}"
            world.is_kept = True
            verdict = "FAIL"
    print(f"{verdict} {name}: {title(module)}\n     {found} ({time.monotonic() - started:.0f} s)", flush=True)
    return verdict == "PASS"


if __name__ == "__main__":
    main()
