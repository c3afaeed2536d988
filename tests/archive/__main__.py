"""Acceptance tests of the archive, from outside.

    python3 tests/archive                          all tests, in their short form
    python3 tests/archive --full kills. outage.    the tests of these two files, in their full length and size
    python3 tests/archive --store minio bucket.    with another S3 server

Each test starts brokers from `target/release/klamm` (or `KLAMM_BINARY`), and examines them only with independent
programs: Kafka's console tools, librdkafka, DuckDB, Trino. `checks` has one file for each test. A test receives a
`World` from `bed`, with which it starts brokers, stores and query engines.
"""

import functools
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

HERE = Path(__file__).parent


def main():
    arguments = suite.parser(__doc__)
    arguments.add_argument("--full", action="store_true", help="run the checks in their full length and size")
    arguments.add_argument("--store", default="versitygw", choices=["versitygw", "minio"], help="the S3 server")
    arguments.add_argument("--write-release", metavar="NAME", help="write the data of this build to tests/released")
    arguments.add_argument("--write-swarm-start", action="store_true", help="write this build's disks for the swarm")
    given = arguments.parse_args()
    definitions = suite.select(suite.discover(HERE), given)
    suite.prepare([HERE / "requirements.txt"], given)
    if given.write_release:
        write_release(given.write_release)
    elif given.write_swarm_start:
        write_swarm_start()
    else:
        suite.execute([as_test(definition, given) for definition in definitions], given)


def as_test(definition, given):
    """Does not import the test's module: some need seconds for that."""
    return suite.Test(definition.name, functools.partial(run_in_world, definition, given))


def run_in_world(definition, given):
    from bed.world import World

    with World(given.store, given.full) as world:
        return definition.load()(world)


def write_release(name):
    from bed import release
    from bed.world import World

    with World("versitygw", is_full=False) as world:
        release.write(world, name)


def write_swarm_start():
    from bed import swarm_start
    from bed.world import World

    with World("versitygw", is_full=False) as world:
        swarm_start.write(world)


main()
