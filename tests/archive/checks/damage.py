"""Changed bytes and missing objects in the bucket are detected, and no consumer gets wrong records."""

import random
import time

from harness import records
from harness.store import BUCKET

# There is one object of each kind per megabyte: batches, their index, and table rows.
KINDS = [".log", ".idx", ".parquet"]

# After this number of seconds without a record, the consumer has received all that it will get.
SILENCE = 3


def test_changed_and_missing_objects_are_detected(world):
    count, places = world.either((50_000, 1), (200_000, 12))
    store = world.bucket()
    cluster = world.cluster(store, klamm_archive_cache_bytes=0)
    cluster.create(
        "orders", segment_bytes=1 << 20, local_retention_bytes=1, klamm_table_enable="true", klamm_table_flush_ms=1000
    )
    records.produce(cluster, "orders", range(count))
    cluster.wait_until_archived("orders", count)
    cluster.wait_for_rows("orders", count)
    cluster.wait_until_gone("orders")
    assert not damages(cluster), "the archive is damaged from the beginning"
    least = count
    for kind in KINDS:
        key, content = one_of(store, kind)
        for place in [*random.Random(kind).sample(range(len(content)), places), None]:
            if place is None:
                store.client.delete_object(Bucket=BUCKET, Key=key)
            else:
                changed = content[:place] + bytes([content[place] ^ 1]) + content[place + 1 :]
                store.client.put_object(Bucket=BUCKET, Key=key, Body=changed)
            what = f"{key} {'is missing' if place is None else f'has another byte at {place}'}"
            found = damages(cluster)
            assert is_named(key, place, found), f"{what}, but this is not reported: {found or 'no damage'}"
            least = min(least, sound(cluster, count, what))
            store.client.put_object(Bucket=BUCKET, Key=key, Body=content)
            assert not damages(cluster), f"damage is reported after {key} was restored"
    assert sound(cluster, count, "all is whole again", silence=60) == count
    return (
        f"{len(KINDS) * places} bytes changed and {len(KINDS)} objects taken away, each named; a consumer got "
        f"{least} of {count} records at least, and none that was wrong"
    )


def one_of(store, kind):
    """Returns the key and content of an object in the middle of the archive."""
    objects = store.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET).search("Contents[].Key")
    keys = sorted(key for key in objects if key.endswith(kind))
    key = keys[len(keys) // 2]
    return key, store.client.get_object(Bucket=BUCKET, Key=key)["Body"].read()


def is_named(key, place, found):
    """Whether the damage is reported, by the object's key or, for a missing table file, by the first offset that it
    should contain."""
    if place is None and key.endswith(".parquet"):
        _, first, *_ = key.split("/")[-1].split("-")
        return f"missing from={int(first)}" in found
    return key.removeprefix("klamm/") in found


def damages(cluster):
    """Returns the output of `klamm archive verify` if it reports damage."""
    done = cluster.try_klamm("archive", "verify", "orders")
    assert done.returncode in [0, 1], done.stderr
    return (done.stdout + done.stderr) * done.returncode


def sound(cluster, count, what, silence=SILENCE):
    """Reads from the beginning, checks each record, and returns their number."""
    consumer = records.reader(cluster, "orders", [0])
    got, heard = 0, time.monotonic()
    while got < count and time.monotonic() < heard + silence:
        for message in consumer.consume(10_000, 0.2):
            if message.error():
                assert message.error().name() not in ["OFFSET_OUT_OF_RANGE", "_AUTO_OFFSET_RESET"], what
                continue
            right = (got, records.value(got), records.headers(got), records.time_of(got))
            found = (message.offset(), message.value().decode(), message.headers(), message.timestamp()[1])
            assert found == right, f"{what}, and a consumer gets {found} instead of {right}"
            got, heard = got + 1, time.monotonic()
    consumer.close()
    return got
