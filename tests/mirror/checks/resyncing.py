"""A resync keeps what both sides have: in the log, in the archive and in the table."""

import secrets

from testbed import Testbed

from harness.duck import Duck
from harness.store import Directory
from runner.programs import eventually

SHARED_RECORDS = 20_000
SEGMENT_BYTES = 1 << 20
COPIED_BYTES = 'klamm_mirror_bytes_total{mirror="east"}'
SENT_BYTES = "klamm_fetched_bytes_total"
ARCHIVED = {
    "remote_storage_enable": "true",
    "segment_bytes": SEGMENT_BYTES,
    "klamm_table_enable": "true",
    "klamm_table_flush_ms": 1000,
    "klamm_table_value_format": "raw",
}


def test_a_resync_copies_only_what_is_new():
    with Testbed() as bed:
        west, east = bed.klamm(3), bed.klamm()
        west.create("orders")
        diverge(west, east)
        copied = resync(west, east, ["only on east"] * 20)
        assert copied < 10_000
        return f"{copied:.0f} bytes copied"


def test_a_resync_cuts_the_archive_and_a_table_in_folders():
    # No record follows the cut, so nothing else makes the table look at its files.
    return check_table([], ARCHIVED)


def test_a_resync_cuts_an_iceberg_table_whose_records_have_left_the_disks():
    settings = ARCHIVED | {"klamm_table_format": "iceberg", "local_retention_ms": 1, "segment_ms": 1000}
    return check_table(["only on east"] * 20, settings)


def check_table(new_values, settings):
    with Testbed() as bed:
        store = Directory(bed.directory)
        timing = {"klamm.archive.interval.ms": 500, "log.retention.check.interval.ms": 500}
        west, east = bed.klamm(3, store.settings() | timing | {"log.initial.task.delay.ms": 0}), bed.klamm()
        west.create("orders", **settings)
        diverge(west, east)
        west.cluster.wait_until_caught_up("orders")
        if "local_retention_ms" in settings:
            eventually("the disks are empty", lambda: west.cluster.status("orders")[0]["local_start"] > SHARED_RECORDS)
        first_object = min(store.directory.rglob("*.log"), key=lambda path: path.name)
        written_at = first_object.stat().st_mtime_ns

        copied = resync(west, east, new_values)
        assert copied < SEGMENT_BYTES + 10_000
        assert first_object.stat().st_mtime_ns == written_at
        assert not [path for path in store.directory.rglob("*.log") if b"only on west" in path.read_bytes()]
        table = Duck(west.cluster, store, "orders")
        records = [(record.offset, record.value) for record in east.records("orders")]
        query = "SELECT kafka_offset, value FROM {table} ORDER BY 1"
        eventually("the table has the rows of the new primary", lambda: table.rows(query) == records)
        west.cluster.klamm("archive", "verify", "orders")
        return f"{copied:.0f} bytes copied"


def diverge(west, east):
    """Leaves 20 MB on both sides, ten more records on `west`, and `east` as the primary."""
    west.write("orders", (secrets.token_hex(500) for _ in range(SHARED_RECORDS)))
    east.follow(west, name="west")
    west.follow(east, "--skip-existing", name="east")
    east.wait_for_copy(west, "orders")
    east.mirror("promote", "west", "--force", "--fence", "none")
    west.write("orders", ["only on west"] * 10)
    west.commit("billing", "orders", SHARED_RECORDS + 10)


def resync(west, east, new_values):
    """Returns the bytes that `west` has copied."""
    east.write("orders", new_values)
    sent_before = east.brokers[0].metric(SENT_BYTES)
    west.mirror("resync", "east", "orders", "--execute")
    west.wait_for_topic("orders", "east", state="following", lag_records=0)
    # Besides the copy, the comparison reads up to 1 MiB in each of a few requests.
    assert east.brokers[0].metric(SENT_BYTES) - sent_before < 5 * SEGMENT_BYTES
    copied = sum(broker.metric(COPIED_BYTES) for broker in west.brokers)

    west.wait_for_copy(east, "orders")
    assert west.values("orders.unmirrored") == ["only on west"] * 10
    assert west.offsets("billing", "orders")[0] <= SHARED_RECORDS
    west.mirror("verify", "east")
    west.cluster.klamm("cluster", "health", "--wait", "2m")
    return copied
