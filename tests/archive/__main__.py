"""Acceptance tests of the archive, from outside.

    python3 tests/archive                  all checks in their short form: some minutes
    python3 tests/archive --full T4 T6     two of them in their full length and size
    python3 tests/archive --store minio T1

Each check starts brokers from `target/release/klamm` (or `KLAMM_BINARY`), and uses only programs of others to examine
them: Kafka's console tools, librdkafka, DuckDB, Trino. `bed` contains the common test environment, `checks` has one
file for each check.
"""

import ast
import functools
import importlib
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import install, suite

HERE = Path(__file__).parent


def main():
    arguments = suite.parser(__doc__)
    arguments.add_argument("--full", action="store_true", help="run the checks in their full length and size")
    arguments.add_argument("--store", default="versitygw", choices=["versitygw", "minio"], help="the S3 server")
    arguments.add_argument("--write-release", metavar="NAME", help="write the data of this build to tests/released")
    given = arguments.parse_args()
    install.enter_python(HERE / "requirements.txt")
    if given.write_release:
        write_release(given.write_release)
    else:
        suite.execute([as_test(file, given) for file in sorted(HERE.glob("checks/t*.py"))], given)


def as_test(file, given):
    """Does not import the check: some need seconds for that."""
    name = f"T{int(file.name[1:3])}"
    title = ast.get_docstring(ast.parse(file.read_text())).split("\n\n")[0].replace("\n", " ")
    return suite.Test(name, functools.partial(check, name, file.stem, given), title)


def check(name, module, given):
    from bed.world import World

    with World(name, given.store, given.full) as world:
        return importlib.import_module(f"checks.{module}").check(world)


def write_release(name):
    from bed import release
    from bed.world import World

    with World("release", "versitygw", is_full=False) as world:
        release.write(world, name)


main()
