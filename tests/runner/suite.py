"""The command line of a suite: selects tests, runs them, and prints the results in the form that `cargo ci` reads."""

import argparse
import collections
import concurrent.futures
import functools
import importlib
import multiprocessing
import re
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, NoReturn

from .install import enter_python
from .programs import Skipped


class Test(NamedTuple):
    name: str
    # Fails by raising an exception. May return a line about what it has found.
    function: Callable[[], str | None]


class Definition(NamedTuple):
    """The place of a function `test_*`, whose module need not be imported yet."""

    module: str
    claim: str

    @property
    def name(self) -> str:
        return f"{self.module.rpartition('.')[2]}.{self.claim}"

    def load(self) -> Callable[..., str | None]:
        return getattr(importlib.import_module(self.module), f"test_{self.claim}")


def main(description: str, *folders: Path, jobs: int = 1) -> NoReturn:
    """Runs the functions `test_*` of the files in these folders, with the packages of their `requirements.txt`."""
    given = parser(description, jobs).parse_args()
    definitions = select([definition for folder in folders for definition in discover(folder)], given)
    prepare([file for folder in folders for file in folder.glob("requirements.txt")], given)
    sys.path[:0] = map(str, folders)
    execute([Test(definition.name, definition.load()) for definition in definitions], given)


def discover(folder: Path) -> list[Definition]:
    """Finds the functions `test_*` of the files in a folder, without importing them."""
    definitions = []
    for file in sorted(folder.rglob("*.py")):
        module = ".".join(file.relative_to(folder).with_suffix("").parts)
        claims = re.findall(r"^def test_(\w+)", file.read_text(), re.MULTILINE)
        definitions += [Definition(module, claim) for claim in claims]
    return definitions


def parser(description: str, jobs: int = 1) -> argparse.ArgumentParser:
    arguments = argparse.ArgumentParser(
        prog=f"python3 {sys.argv[0]}", description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    arguments.add_argument("names", nargs="*", metavar="NAME", help="the name of a test, or a part of several names")
    arguments.add_argument("--list", action="store_true", help="list the tests")
    arguments.add_argument("--install", action="store_true", help="only install the suite's Python packages")
    arguments.add_argument("--skip", action="append", metavar="NAME", help="leave out the tests that this name selects")
    arguments.add_argument("--jobs", type=int, default=jobs, metavar="N", help=f"run N tests at a time ({jobs})")
    return arguments


def select(tests: list[Definition], given: argparse.Namespace) -> list[Definition]:
    """Returns the tests that the arguments of `parser` select. With `--list`, prints them and exits."""
    tests = _matching(tests, given.names) if given.names else tests
    if given.skip:
        skipped = _matching(tests, given.skip)
        tests = [test for test in tests if test not in skipped]
    if given.list:
        print(*(test.name for test in tests), sep="\n")
        sys.exit(0)
    return tests


def prepare(requirements: list[Path], given: argparse.Namespace) -> None:
    """Continues in a Python that has the packages of these files. With `--install`, exits after that."""
    if requirements:
        enter_python(*requirements)
    if given.install:
        sys.exit(0)


def execute(tests: list[Test], given: argparse.Namespace) -> NoReturn:
    """Runs the tests, and exits."""
    if given.jobs < 1:
        _refuse("--jobs has to be at least 1")
    # Cleans up as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # With the other start methods, a process cannot import functions of a program that is a folder.
    fork = multiprocessing.get_context("fork")
    with _scratch_root(), concurrent.futures.ProcessPoolExecutor(given.jobs, fork) as pool:
        verdicts = collections.Counter(pool.map(_verdict, tests) if given.jobs > 1 else map(_verdict, tests))
    skipped = f", {verdicts['SKIP']} skipped" if verdicts["SKIP"] else ""
    print(f"{verdicts['PASS']} passed, {verdicts['FAIL']} failed{skipped}")
    sys.exit(1 if verdicts["FAIL"] else 0)


def scratch() -> Path:
    """Returns a new directory, which is deleted when all tests have ended."""
    return Path(tempfile.mkdtemp(prefix="klamm-", dir=_scratch_root().name))


@functools.cache
def _scratch_root() -> tempfile.TemporaryDirectory[str]:
    return tempfile.TemporaryDirectory(prefix="klamm-")


def _matching(tests: list[Definition], words: list[str]) -> list[Definition]:
    """The whole name of a test or a file selects only that, even if it is also a part of longer names."""
    selected: list[Definition] = []
    for word in words:
        similar = [test for test in tests if word.lower() in test.name.lower()]
        if not similar:
            _refuse(f"no test has {word} in its name; --list shows all")
        exact = [test for test in similar if word.lower() in [test.name.lower(), test.name.partition(".")[0] + "."]]
        selected += exact or similar
    return list(dict.fromkeys(selected))


def _refuse(problem: str) -> NoReturn:
    print(f"error: {problem}", file=sys.stderr)
    sys.exit(2)


def _verdict(test: Test) -> str:
    """Runs one test and prints its result. Returns PASS, FAIL or SKIP."""
    started = time.monotonic()
    try:
        verdict, details = "PASS", test.function()
    except Skipped as reason:
        print(f"{test.name} ... skipped ({reason})", flush=True)
        return "SKIP"
    except Exception as error:
        # The summary of `cargo ci` quotes the first line of the details.
        summary = str(error).partition("\n")[0] or repr(error)
        verdict, details = "FAIL", f"{summary}\n{traceback.format_exc()}"
    heading = f"{verdict} {test.name} ({time.monotonic() - started:.0f} s)"
    print(f"{heading}\n     {details}" if details else heading, flush=True)
    return verdict
