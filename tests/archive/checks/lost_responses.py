"""Each record is archived once and becomes one row, although 30 % of the store's responses are lost."""

from bed.audit import audit
from harness import records

PARTITIONS = 6
SHARE = 0.3
STEP = 3000


def test_each_record_is_archived_once(world):
    wanted = world.either(5, 60)
    store = world.bucket()
    cluster = world.cluster(store)
    settings = {"segment_bytes": 1 << 20, "local_retention_ms": 1000, "klamm_table_flush_ms": 1000}
    cluster.create("orders", PARTITIONS, klamm_table_enable="true", **settings)
    count = 0
    with store.proxy.losing_answers(SHARE):
        # A request fails when its response was lost three times in a row.
        while (failed := cluster.requests("failed")) < wanted:
            records.produce(cluster, "orders", records.paced(range(count, count + STEP), STEP), PARTITIONS)
            count += STEP
    written = cluster.requests("put")
    audit(world, cluster, store, "orders", count, PARTITIONS)
    return f"{count} records, each once, though {failed} requests got no answer three times ({written} writes)"
