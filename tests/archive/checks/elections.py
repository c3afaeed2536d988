"""Despite failures and elections, records leave neither the disk nor the archive too early."""

import re

from runner.programs import run

TESTS = ["cargo", "test", "--workspace", "--test", "simulation", "cluster::archive", "--", "--nocapture"]


def test_records_are_never_deleted_too_early(world):
    """Runs simulations, because real elections would be far too few. They include KAFKA-15352, 16511 and 20732."""
    seeds = world.either({}, {"KLAMM_CLUSTER_SEEDS": 10_000})
    printed = run(*TESTS, limit=None, **seeds)
    return re.search("archived clusters: (.*)", printed)[1]
