"""No record is lost or duplicated in the archive and its table when leaders are killed during the load."""

import time
from concurrent.futures import ThreadPoolExecutor

from bed.audit import audit
from harness import records

PARTITIONS = 3
RATE = 2000
PAUSE_SECONDS = 5


def test_killed_leaders_neither_lose_nor_duplicate_records(world):
    count = world.either(20, 600) * RATE
    store = world.bucket()
    cluster = world.cluster(store, size=3)
    settings = {"segment_bytes": 1 << 20, "local_retention_ms": 1000, "klamm_table_flush_ms": 1000}
    cluster.create("orders", PARTITIONS, klamm_table_enable="true", **settings)
    # With this delay, a killed broker is always waiting for some response of the store.
    store.proxy.add("latency", latency=300, jitter=200)
    kills = 0
    with ThreadPoolExecutor() as pool:
        producing = pool.submit(records.produce, cluster, "orders", records.paced(range(count), RATE), PARTITIONS)
        while not producing.done():
            time.sleep(PAUSE_SECONDS)
            partition = kills % PARTITIONS
            leader = cluster.leader("orders", partition)
            leader.kill()
            cluster.leader("orders", partition, other_than=leader)
            leader.start()
            kills += 1
    producing.result()
    store.proxy.remove("latency")
    audit(world, cluster, store, "orders", count, PARTITIONS)
    return f"{count} records, each once, after {kills} kills"
