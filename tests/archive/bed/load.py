"""A load with a constant rate that remembers the result of each record."""

import collections
import threading
import time

from confluent_kafka import Producer

from harness.records import QUIET, reader


class Load:
    """Sends numbered records at a constant rate until it is stopped."""

    def __init__(self, cluster, topic, rate, size, partitions=1, **settings):
        """`settings` are those of librdkafka, with `_` instead of `.`."""
        self.acknowledged = []
        self.refused = collections.Counter()
        self.throttled = 0
        self._latencies = []
        self._rate, self._padding, self._partitions = rate, b"." * (size - 20), partitions
        self._is_on = True
        self._topic = topic
        self._producer = Producer(
            {"bootstrap.servers": cluster.addresses, "linger.ms": 5, "log_level": QUIET}
            | {"throttle_cb": self._throttled}
            | {name.replace("_", "."): value for name, value in settings.items()}
        )
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self):
        """Stops sending, and waits for the results of all records in flight."""
        self._is_on = False
        self._thread.join()

    def p99(self, since, until=float("inf")):
        """The 99th percentile of the time until acknowledgement in milliseconds, for records that were due in this
        period."""
        times = sorted(took for due, took in list(self._latencies) if since <= due < until)
        return 1000 * times[len(times) * 99 // 100]

    def _run(self):
        started, number = time.monotonic(), 0
        while self._is_on:
            due = started + number / self._rate
            if due > time.monotonic():
                # Not `poll(due - …)`, because this returns after each response and would keep a core busy.
                time.sleep(0.001)
                self._producer.poll(0)
                continue
            value = b"%020d" % number + self._padding
            try:
                self._producer.produce(
                    self._topic, value, partition=number % self._partitions, on_delivery=self._delivered(number, due)
                )
                number += 1
            except BufferError:
                self._producer.poll(0.1)
        self._producer.flush()

    def _delivered(self, number, due):
        def delivered(error, _):
            if error:
                self.refused[error.name()] += 1
            else:
                self.acknowledged.append(number)
                self._latencies.append((due, time.monotonic() - due))

        return delivered

    def _throttled(self, _):
        self.throttled += 1


def numbers(cluster, topic, partitions):
    """Reads all records of a load and returns their numbers, in any order."""
    consumer = reader(cluster, topic, range(partitions), **{"enable.partition.eof": True})
    found, ended = [], 0
    while ended < partitions:
        for message in consumer.consume(1000, 1):
            if not message.error():
                found.append(int(message.value()[:20]))
            else:
                assert message.error().name() == "_PARTITION_EOF", str(message.error())
                ended += 1
    consumer.close()
    return found
