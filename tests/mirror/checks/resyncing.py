"""A resync keeps what both sides have: in the log, in the archive and in the table."""

import contextlib
import secrets
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import OFFSET_INVALID, AcknowledgeType, Consumer, ShareConsumer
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
        # The mirror also fetches the last shared batch, to compare it. That is at most as large as a segment.
        assert copied < SEGMENT_BYTES + 10_000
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


def standby_in_a_drill(bed, prepare, **settings):
    """`west` has ten jobs, of which `prepare` lets a group do some. `east` copies both, and is promoted by force."""
    west, east = bed.klamm(), bed.klamm()
    west.create("jobs", **settings)
    west.write("jobs", range(10), key=str)
    prepare(west)
    east.follow(west, name="west")
    west.follow(east, "--skip-existing", name="east")
    east.wait_for_copy(west, "jobs")
    east.wait_for("the group is copied", lambda status: status["groups"], "west")
    east.mirror("promote", "west", "--force", "--fence", "none")
    return west, east


def end_drill(east):
    east.mirror("resync", "west", "jobs", "--execute")
    east.wait_for_topic("jobs", "west", state="following", lag_records=0)


def test_the_offsets_of_a_drill_are_replaced_even_if_nothing_was_written():
    with Testbed() as bed:
        _, east = standby_in_a_drill(bed, lambda west: west.commit("billing", "jobs", 3))
        east.commit("billing", "jobs", 10)
        end_drill(east)
        eventually("the primary's offset is back", lambda: east.offsets("billing", "jobs") == {0: 3})


def test_a_resync_waits_for_the_members_of_a_drill_even_if_nothing_was_written():
    with Testbed() as bed:
        _, east = standby_in_a_drill(bed, lambda west: west.commit("billing", "jobs", 3))
        member = Consumer(east.client | {"group.id": "billing", "auto.commit.interval.ms": 100})
        with ThreadPoolExecutor() as pool:
            with contextlib.closing(member):
                member.subscribe(["jobs"])
                eventually("all is read", lambda: not member.poll(0.1) and east.offsets("billing", "jobs") == {0: 10})
                resync = pool.submit(end_drill, east)
                east.wait_for_topic("jobs", "west", reason="would skip records")
            resync.result()
        eventually("the primary's offset is back", lambda: east.offsets("billing", "jobs") == {0: 3})


def check_offsets_after_resyncs(promoted, resynced, expected):
    """`billing` has the offset 3 in the first two topics on `west`, and has reached 10 in all topics on `east`."""
    topics = ["first", "second", "only-here"]
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        for topic in topics:
            west.create(topic)
            west.write(topic, range(10), key=str)
        west.commit("billing", "first", 3)
        west.commit("billing", "second", 3)
        east.follow(west, name="west")
        east.wait_for_copy(west, *topics)
        east.wait_for("the group is copied", lambda status: status["groups"], "west")
        if promoted:
            east.mirror("promote", "west", *promoted, "--force", "--fence", "none")
        for topic in topics:
            east.commit("billing", topic, 10)
        for topic in resynced:
            east.mirror("resync", "west", topic, "--execute")
            east.wait_for_topic(topic, "west", state="following", lag_records=0)
        # This group is copied by a round that has begun after the resyncs.
        west.commit("later", "first", 1)
        eventually("offsets are copied again", lambda: east.offsets("later", "first") == {0: 1})
        found = [east.offsets("billing", topic)[0] for topic in topics]
        assert found == expected, found


def test_a_resync_of_one_topic_keeps_a_groups_progress_in_others():
    check_offsets_after_resyncs(promoted=["first"], resynced=["first"], expected=[3, 10, 10])


def test_a_resync_of_an_intact_copy_keeps_all_progress():
    check_offsets_after_resyncs(promoted=[], resynced=["first"], expected=[10, 10, 10])


def test_resyncs_of_one_topic_at_a_time_leave_no_progress_of_a_drill():
    topics = ["only-here", "second", "first"]
    check_offsets_after_resyncs(promoted=topics, resynced=topics, expected=[3, 3, OFFSET_INVALID])


def share_worker(side):
    worker = ShareConsumer(side.client | {"group.id": "workers", "share.acknowledgement.mode": "explicit"})
    worker.subscribe(["jobs"])
    return contextlib.closing(worker)


def work(worker, accepted, last=9):
    """Accepts these jobs and releases the others, until the job `last` has arrived. Returns all that have arrived."""
    arrived = set()

    def has_last():
        for job in worker.poll(0.5):
            arrived.add(int(job.value()))
            worker.acknowledge(job, AcknowledgeType.ACCEPT if int(job.value()) in accepted else AcknowledgeType.RELEASE)
        worker.commit_sync()
        return last in arrived

    eventually(f"job {last} arrives", has_last)
    return arrived


def do_three_jobs(west):
    west.configure("workers", "share.auto.offset.reset", "earliest", kind="group")
    with share_worker(west) as worker:
        work(worker, accepted=range(3))
    west.configure("workers", "share.auto.offset.reset", "latest", kind="group")


def check_backlog_after_switch(west, east):
    west.write("jobs", range(10, 20), key=str)
    east.mirror("promote", "west", "--fence", "switch")
    with share_worker(east) as worker:
        assert work(worker, accepted=range(20), last=19) == set(range(3, 20))


def check_share_group_after_drill(written):
    with Testbed() as bed:
        west, east = standby_in_a_drill(bed, do_three_jobs)
        east.write("jobs", written, key=str)
        with share_worker(east) as worker:
            work(worker, accepted=range(4, 100), last=max([9, *written]))
        end_drill(east)
        check_backlog_after_switch(west, east)


def test_a_share_group_forgets_the_acknowledgements_of_a_drill():
    check_share_group_after_drill(written=[])


def test_a_share_group_forgets_the_acknowledgements_beyond_a_cut():
    check_share_group_after_drill(written=[90, 91])


def test_a_compacted_topic_is_not_deleted_under_a_share_group():
    check_resync_waits_for_share_group(cleanup_policy="compact")


def test_a_share_group_with_a_member_does_not_keep_the_acknowledgements_of_a_drill():
    check_resync_waits_for_share_group()


def check_resync_waits_for_share_group(**settings):
    with Testbed() as bed, ThreadPoolExecutor() as background:
        west, east = standby_in_a_drill(bed, do_three_jobs, **settings)
        with share_worker(east) as worker:
            work(worker, accepted=range(4, 10))
            resync = background.submit(end_drill, east)
            east.wait_for_topic("jobs", "west", reason="would skip records")
        resync.result()
        check_backlog_after_switch(west, east)
