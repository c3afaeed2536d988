"""Consumers read archived records with at least 80 % of the speed of a direct download from the store."""

import time

from harness import records
from harness.store import BUCKET

# A connection to S3 according to its performance guide: about 90 MB/s, and about 20 ms until the first byte.
KILOBYTES_PER_SECOND = 90_000
MILLISECONDS = 20

# Large records, because a Python client needs much time for each one.
RECORD_BYTES = 20_000
SHARE = 0.8


def test_consumers_read_nearly_as_fast_as_a_direct_download(world):
    count = world.either(15_000, 50_000)
    store = world.bucket()
    cluster = world.cluster(store)
    cluster.create("orders", segment_bytes=64 << 20, local_retention_bytes=1)
    records.produce(cluster, "orders", range(count), value=lambda number: f"{number:{RECORD_BYTES}}")
    cluster.wait_until_archived("orders", count)
    cluster.wait_until_gone("orders")
    (partition,) = cluster.status("orders")
    store.proxy.add("latency", latency=MILLISECONDS)
    store.proxy.add("bandwidth", rate=KILOBYTES_PER_SECOND)
    itself, through = download(store), consume(cluster, partition["local_start"])
    told = f"{through:.0f} MB/s to a consumer, {itself:.0f} from the store itself"
    assert through >= SHARE * itself, told
    return told


def download(store):
    """Downloads all segments one after another. Returns the speed in megabytes per second."""
    client = store.client_through_proxy
    objects = client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET).search("Contents[].Key")
    keys = [key for key in objects if key.endswith(".log")]
    started, size = time.monotonic(), 0
    for key in keys:
        body = client.get_object(Bucket=BUCKET, Key=key)["Body"]
        size += sum(map(len, body.iter_chunks(1 << 20)))
    return size / (time.monotonic() - started) / 1e6


def consume(cluster, end):
    """Consumes all records before an offset. Returns the speed in megabytes per second."""
    started, size, offset = time.monotonic(), 0, 0
    consumer = records.reader(cluster, "orders", [0])
    while offset < end - 1:
        for message in consumer.consume(1000, 1):
            assert not message.error(), str(message.error())
            size += len(message.value())
            offset = message.offset()
    took = time.monotonic() - started
    consumer.close()
    return size / took / 1e6
