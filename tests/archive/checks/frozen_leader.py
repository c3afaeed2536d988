"""A leader that is frozen while it uploads rows, and continues after they were merged, adds nothing to the table."""

from bed import lake
from bed.audit import audit
from harness import records
from runner.programs import eventually

from .zombie import KILOBYTES_PER_SECOND

# Their file takes three seconds to upload, and is small enough to be merged.
RECORDS = 600


def test_a_late_upload_of_merged_rows_adds_nothing(world):
    store = world.bucket()
    cluster = world.cluster(store, size=3)
    cluster.create("orders", **lake.ICEBERG, **lake.SMALL_FILES)
    count = 0

    def produce():
        nonlocal count
        records.produce(cluster, "orders", range(count, count := count + RECORDS), value=records.noise)

    produce()
    cluster.wait_until_caught_up("orders")
    duckdb, zombie = world.duckdb(cluster, store, "orders"), cluster.leader("orders")
    store.proxy.add("bandwidth", "upstream", rate=KILOBYTES_PER_SECOND)
    writes = cluster.requests("put")
    produce()
    eventually("records and rows are on their way", lambda: cluster.requests("put") >= writes + 2)
    assert cluster.status("orders")[0]["table"]["end"] < count, "the upload is over"
    zombie.process.halt()
    cluster.leader("orders", other_than=zombie)
    store.proxy.remove("bandwidth")
    eventually("the files are merged", lambda: duckdb.files("iceberg/**/r*.parquet") or produce())
    zombie.process.go_on()
    produce()
    audit(world, cluster, store, "orders", count, value=records.noise)
    return f"{count} records, each once"
