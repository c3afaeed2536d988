"""With ten times the files and columns, a merge takes a bounded amount of memory, and manifests grow only with the
number of files."""

import json
import pathlib
import re
import time

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 100
# A broker's memory while it merges, without mapped files.
MEBIBYTES_MAX = 512


def test_a_merge_takes_bounded_memory(world):
    usual = measure(world, files=300, columns=world.either(10, 50))
    large = measure(world, files=world.either(600, 3000), columns=world.either(100, 500))
    told = "; ".join(
        "{files} files of {columns} columns: {memory:.0f} MiB, {listing:.0f} B a file in manifests".format(**one)
        for one in [usual, large]
    )
    assert large["memory"] < MEBIBYTES_MAX and large["listing"] < 1000, told
    return told


def measure(world, files, columns):
    store = world.shared_directory(f"{columns}")
    cluster = world.cluster(store)
    fields = {f"c{number}": number for number in range(columns)}
    schema = {"type": "object", "properties": {name: {"type": "integer"} for name in fields}}
    typed = {"klamm_table_value_format": "json-schema", "klamm_table_value_schema": json.dumps(schema)}
    cluster.create("wide", PARTITIONS, klamm_table_merge_enable="false", **lake.ICEBERG, **typed)
    value, now = json.dumps(fields), int(time.time() * 1000)
    for count in range(PARTITIONS, files + 1, PARTITIONS):
        records.produce(cluster, "wide", range(PARTITIONS), PARTITIONS, lambda _: value, lambda _: now)
        cluster.wait_for_rows("wide", count)
    table = lake.served(cluster, store).load_table("klamm.wide")
    listing = sum(manifest.manifest_length for manifest in table.current_snapshot().manifests(table.io)) / files

    (broker,) = cluster.brokers
    cluster.klamm("config", "set", "topic", "wide", "klamm.table.merge.enable=true")
    memory = []

    def is_merged():
        status = pathlib.Path(f"/proc/{broker.process.pid}/status").read_text()
        memory.append(int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1024)
        return lake.merges(cluster) > files - 64

    eventually("the files are merged", is_merged, 300)
    last = columns - 1
    assert world.duckdb(cluster, store, "wide").one(f"SELECT sum(c{last}) FROM {{table}}") == (last * files,)
    cluster.kill()
    return {"files": files, "columns": columns, "memory": max(memory), "listing": listing}
