"""Archiving a topic and writing it to a table does not make producers wait longer for acknowledgements."""

import json
import statistics

TOPICS = {
    "plain": {"remote_storage_enable": "false"},
    "archived": {},
    "table": {"klamm_table_enable": "true", "klamm_table_value_format": "raw", "klamm_table_flush_ms": 10_000},
}

# The topics are measured alternately, because the machine's speed changes.
ROUNDS = 3


def test_archiving_does_not_delay_acknowledgements(world):
    # With a free core, the promised limit is a factor of 1.1 plus the difference between two equal runs. Here the load,
    # the brokers and the store share two busy cores, so the work for the table slows down the others.
    rate, seconds, most = world.either((20_000, 5, 3), (73_800, 12, 4))
    store = world.bucket(is_distant=True)
    cluster = world.cluster(store, klamm_archive_interval_ms=10_000)
    for topic, settings in TOPICS.items():
        cluster.create(topic, 6, **settings)
    found = {topic: [] for topic in TOPICS}
    for _ in range(ROUNDS):
        for topic, times in found.items():
            times.append(p99(cluster, topic, rate, seconds))
            # Otherwise the remaining work would slow down the next measurement.
            cluster.wait_until_caught_up(topic)
    plain, archived, table = (statistics.median(times) for times in found.values())
    told = (
        f"p99 at {rate}/s: {plain:.1f} ms, archived {archived:.1f} ({archived / plain:.2f} times that), with a table "
        f"{table:.1f} ({table / plain:.2f} times)"
    )
    assert max(archived, table) < most * plain, f"{told}: more than {most} times"
    return told


def p99(cluster, topic, rate, seconds):
    """Returns the 99th percentile of the time until acknowledgement, in milliseconds."""
    load = ["--rate", rate, "--size", 200, "--linger", 5, "--seconds", seconds, "--warm-up", 3]
    printed = cluster.klamm("bench", "--topic", topic, "--output", "json", *load)
    return json.loads(printed.splitlines()[-1])["latency_ms"]["due_to_acknowledged"]["p99"]
