"""Checks that each record exists exactly once and in the right place, according to several readers."""

import json

from harness import records
from runner.programs import eventually


def audit(world, cluster, store, topic, count, partitions=1, value=records.value):
    """Compares the topic with `count` produced records, which went to all partitions in turn, as seen by a consumer,
    DuckDB, Klamm and the bucket."""
    cluster.wait_until_archived(topic, count)
    cluster.wait_for_rows(topic, count)
    ends = sum(partition["log_end"] for partition in cluster.status(topic))
    assert ends == count, f"{ends} records exist, not {count}"
    for partition in range(partitions):
        expected = range(partition, count, partitions)
        for message, number in zip(records.consume(cluster, topic, partition, len(expected)), expected, strict=True):
            found = message.value().decode()
            assert found == value(number), f"{topic}-{partition} has {found} instead of {number}"
    duckdb = world.duckdb(cluster, store, topic)
    seen = duckdb.one(
        "SELECT count(*), count(DISTINCT (kafka_partition, kafka_offset)), "
        f"count_if((value->>'id')::BIGINT <> kafka_offset * {partitions} + kafka_partition) FROM {{table}}"
    )
    assert seen == (count, count, 0), f"of {count} records DuckDB sees {seen}: rows, different offsets, misplaced rows"
    cluster.klamm("archive", "verify", topic)
    # Manifests are written up to 10 s later.
    eventually("manifests name all objects, and no others", lambda: in_manifests(duckdb) == in_archive(duckdb), 30)
    assert in_archive(duckdb), "nothing is archived"


def in_manifests(duckdb):
    """Returns the names of all objects in the manifests, with the topic ID and partition."""
    names = set()
    for text in duckdb.texts("manifest/**"):
        manifest = json.loads(text)
        for entry in manifest.get("recent", []) + manifest.get("objects", []):
            name = "-".join(f"{entry[field]:020}" for field in ["base", "end", "epoch", "plan"])
            names |= {f"{manifest['topic_id']}/{manifest['partition']}/{name}.{kind}" for kind in ["log", "idx"]}
    return names


def in_archive(duckdb):
    """Returns the names of the existing objects in the same form."""
    return {"/".join(name.split("/")[-3:]) for name in duckdb.files("log/**")}
