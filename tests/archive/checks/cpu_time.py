"""Archiving needs little CPU time: at most one second for 100 MB of segments, or for 15 MB of table rows."""

import os
import pathlib
import random

from harness import records
from harness.store import BUCKET

PARTITIONS = 3

# The broker's threads that only work for the archive.
THREADS = "klamm-archive"


def test_archiving_needs_little_cpu_time(world):
    # The short form has lower limits, because every object has a fixed cost.
    count, least_archived, least_rows = world.either((100_000, 20, 10), (2_000_000, 100, 15))
    store = world.bucket(is_distant=True)
    cluster = world.cluster(store)
    cluster.create("telemetry", PARTITIONS, remote_storage_enable="false", klamm_table_flush_ms=1000)
    chance = random.Random(count)
    records.produce(
        cluster, "telemetry", range(count), PARTITIONS, value=lambda number: records.measurement(number, chance)
    )

    broker, work = cluster.brokers[0], {}
    for what, switch, wait in [
        ("log", "remote.storage.enable", cluster.wait_until_archived),
        ("table", "klamm.table.enable", cluster.wait_for_rows),
    ]:
        begun = processor_seconds(broker)
        cluster.klamm("config", "set", "topic", "telemetry", f"{switch}=true")
        wait("telemetry", count, 600)
        work[what] = processor_seconds(broker) - begun
    objects = list(store.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET).search("Contents[]"))
    sizes = {kind: sum(one["Size"] for one in objects if one["Key"].endswith(kind)) for kind in [".log", ".parquet"]}
    archived, rows = (sizes[".log"] / 1e6 / work[duty] for duty in ["log", "table"])
    told = (
        f"of {sizes['.log'] / 1e6:.0f} MB a second of a processor archives {archived:.0f} MB, and writes {rows:.0f} MB "
        f"or {count / work['table']:,.0f} records to the table, whose files are "
        f"{sizes['.log'] / sizes['.parquet']:.1f} times smaller"
    )
    assert archived >= least_archived and rows >= least_rows, told
    return told


def processor_seconds(broker):
    """Returns the CPU time that the broker's archive threads have used so far."""
    ticks = 0
    for thread in os.scandir(f"/proc/{broker.process.pid}/task"):
        with pathlib.Path(thread.path, "stat").open() as stat:
            name, fields = stat.read().split("(", 1)[1].rsplit(")", 1)
        if name == THREADS:
            user, system = fields.split()[11:13]
            ticks += int(user) + int(system)
    return ticks / os.sysconf("SC_CLK_TCK")
