"""While the store is unavailable, producers are only affected once the disk is nearly full: throttled, then refused."""

import time

from bed.load import Load, numbers
from runner.programs import eventually

PARTITIONS = 6
RATE = 2000
SIZE = 10_000
SEGMENT_BYTES = 16 << 20
TOPIC = {"segment_bytes": SEGMENT_BYTES, "local_retention_bytes": 1}

# The normal amount of unarchived records: some seconds of the load.
USUAL_BACKLOG = 5 * RATE * SIZE

# The latency of the same load varies by this many milliseconds on a shared machine.
NOISE = 5

# This disk is full after a minute. Afterwards nothing changes, however long the store is unavailable.
DISK_MEBIBYTES = 1500
AWAY_WITH_SMALL_DISK = 180


def test_producers_continue_until_the_disk_is_nearly_full(world):
    store = world.bucket()
    found = short(world, store, *world.either((5, 8), (30, 60)))
    return found + world.either(lambda: "", lambda: "; " + long(world, store))()


def short(world, store, before, away):
    cluster = world.cluster(store)
    cluster.create("orders", PARTITIONS, **TOPIC)
    load = Load(cluster, "orders", RATE, SIZE, PARTITIONS)
    time.sleep(3)
    begun = time.monotonic()
    time.sleep(before)
    store.proxy.set_enabled(False)
    gone = time.monotonic()
    time.sleep(away)
    back, waiting = time.monotonic(), backlog(cluster)
    store.proxy.set_enabled(True)
    # A busy machine may not archive faster than records arrive, so the short form stops them.
    world.either(load.stop, lambda: None)()
    eventually("the backlog is what it was", lambda: backlog(cluster) < USUAL_BACKLOG, world.either(120, 3 * away))
    caught_up = time.monotonic() - back
    load.stop()
    assert not load.refused, f"refused: {dict(load.refused)}"
    cluster.wait_until_archived("orders", len(load.acknowledged))
    eventually("only open segments are left on the disk", lambda: largest_rest(cluster) <= SEGMENT_BYTES / SIZE, 120)
    found = numbers(cluster, "orders", PARTITIONS)
    assert sorted(found) == sorted(load.acknowledged), f"{len(found)} of {len(load.acknowledged)} records"
    usual, meanwhile = load.p99(begun, gone), load.p99(gone, back)
    assert meanwhile < world.either(float("inf"), 1.1 * usual + NOISE), f"p99 {meanwhile:.1f} ms, {usual:.1f} before"
    cluster.kill()
    return (
        f"{away} s away at {RATE * SIZE / 1e6:.0f} MB/s: {len(found)} records, none refused or missing; p99 "
        f"{meanwhile:.1f} ms, {usual:.1f} before; {waiting / 1e6:.0f} MB were archived after {caught_up:.1f} s"
    )


def long(world, store):
    """Uses a small disk, and a producer that reports each refusal instead of trying again."""
    cluster = world.cluster(store, disk_mebibytes=DISK_MEBIBYTES, klamm_archive_url="s3://archives/small")
    cluster.create("orders", PARTITIONS, **TOPIC)
    load = Load(cluster, "orders", RATE, SIZE, PARTITIONS, retries=0)
    cluster.wait_until_archived("orders", 1)
    store.proxy.set_enabled(False)
    gone = time.monotonic()
    eventually("producers are held back", lambda: load.throttled, 120)
    held_back = time.monotonic() - gone
    assert not load.refused, f"refused before they were held back: {dict(load.refused)}"
    eventually("producers are refused", lambda: load.refused, 120)
    refused = time.monotonic() - gone
    time.sleep(AWAY_WITH_SMALL_DISK - refused)
    store.proxy.set_enabled(True)
    before = len(load.acknowledged)
    eventually("records are taken again", lambda: len(load.acknowledged) > before + 10 * RATE, 120)
    load.stop()
    assert set(load.refused) == {"KAFKA_STORAGE_ERROR"}, f"errors that are not retried: {dict(load.refused)}"
    found = numbers(cluster, "orders", PARTITIONS)
    missing = set(load.acknowledged) - set(found)
    assert not missing and len(found) == len(set(found)), f"{len(missing)} missing, {len(found)} found"
    return (
        f"{AWAY_WITH_SMALL_DISK} s away with {DISK_MEBIBYTES} MiB of disk: held back after {held_back:.0f} s, refused "
        f"after {refused:.0f} s, and none of {len(load.acknowledged)} acknowledged records is missing"
    )


def backlog(cluster):
    """The number of bytes that are not archived yet."""
    return sum(partition["log"]["backlog_bytes"] for partition in cluster.status("orders"))


def largest_rest(cluster):
    """The largest number of records that a partition still has on the disk."""
    return max(partition["log_end"] - partition["local_start"] for partition in cluster.status("orders"))
