"""Consumers of archived records wait while the store is unavailable, never see them as deleted, and then continue."""

import time
from concurrent.futures import ThreadPoolExecutor

from harness import kafka, records

# Small prefetch buffers, so that the consumer notices the outage.
LITTLE = {"queued.max.messages.kbytes": 100, "fetch.queue.backoff.ms": 10, "fetch.message.max.bytes": 100_000}

# Limit for both consumers together. The broker delays empty responses, because consumers would otherwise repeat their
# requests immediately.
ASKED_PER_SECOND_MAX = 10
FETCHES = 'klamm_requests_total{api="Fetch"}'


def test_consumers_wait_for_an_unavailable_store(world):
    count, away = world.either((50_000, 10), (1_000_000, 60))
    store = world.bucket()
    cluster = world.cluster(store, klamm_archive_cache_bytes=0)
    cluster.create("orders", segment_bytes=1 << 20, local_retention_bytes=1)
    records.produce(cluster, "orders", range(count))
    cluster.wait_until_archived("orders", count)
    cluster.wait_until_gone("orders")
    reader = Reader(cluster, "orders")
    reader.read(count // 4, 60)
    store.proxy.set_enabled(False)
    with ThreadPoolExecutor() as another:
        printed = another.submit(console, cluster, "orders", count)
        fetches, begun = cluster.brokers[0].metric(FETCHES), time.monotonic()
        reader.read(count, away)
        asked, waited = cluster.brokers[0].metric(FETCHES) - fetches, time.monotonic() - begun
        before = len(reader.offsets)
        store.proxy.set_enabled(True)
        reader.read(count, 120)
        printed = printed.result()
    assert before < count / 2, f"{before} records were read without a store"
    assert not reader.told & {"OFFSET_OUT_OF_RANGE", "_AUTO_OFFSET_RESET"}, reader.told
    assert 0 < asked < waited * ASKED_PER_SECOND_MAX, f"consumers asked {asked:.0f} times in vain within {waited:.0f} s"
    assert reader.offsets == list(range(count)), f"{len(reader.offsets)} records, of {count}, or not in order"
    assert records.digest(printed) == records.digest(map(records.value, range(count))), "the console reads others"
    return (
        f"{count} records, each once and in order, by librdkafka and by the console consumer; after {before} of them "
        f"{away} s without a store, of which was told {', '.join(sorted(reader.told)) or 'nothing'}"
    )


class Reader:
    """A consumer that reports an error instead of resetting its offset."""

    def __init__(self, cluster, topic):
        self._consumer = records.reader(cluster, topic, [0], **LITTLE)
        self.offsets = []
        self.told = set()

    def read(self, count, seconds):
        """Reads until this number of records has arrived or the time is over."""
        until = time.monotonic() + seconds
        while len(self.offsets) < count and time.monotonic() < until:
            for message in self._consumer.consume(100, 0.1):
                if message.error():
                    self.told.add(message.error().name())
                else:
                    self.offsets.append(message.offset())


def console(cluster, topic, count):
    """Starts Kafka's console consumer and returns its output."""
    words = ["--bootstrap-server", cluster.addresses, "--topic", topic, "--partition", 0, "--offset", 0]
    words += ["--max-messages", count, "--timeout-ms", 120_000]
    return kafka.run("org.apache.kafka.tools.consumer.ConsoleConsumer", *words).splitlines()
