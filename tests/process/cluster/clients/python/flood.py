"""Idempotent producers with librdkafka that send as fast as the brokers let them.

Arguments: bootstrap addresses, topic, stop file. It ends when the stop file appears, with exit code 1 if a record has
failed.
"""

import collections
import pathlib
import sys

from confluent_kafka import Producer

BOOTSTRAP, TOPIC, STOP = sys.argv[1:4]
PRODUCERS = 3
VALUE = bytes(10_000)
# More would only make the end of the test wait: this is what a narrow link carries in seconds.
QUEUED_KIB_MAX = 4096

outcomes = collections.Counter()


def report(error, _message):
    if not outcomes and error is None:
        print("a record is acknowledged", file=sys.stderr, flush=True)
    outcomes["acknowledged" if error is None else str(error)] += 1


def main():
    settings = {
        "bootstrap.servers": BOOTSTRAP,
        "enable.idempotence": True,
        "queue.buffering.max.kbytes": QUEUED_KIB_MAX,
    }
    producers = [Producer(settings) for _ in range(PRODUCERS)]
    while not pathlib.Path(STOP).exists():
        for producer in producers:
            try:
                for _ in range(QUEUED_KIB_MAX):
                    producer.produce(TOPIC, VALUE, on_delivery=report)
            except BufferError:
                producer.poll(0.01)
    left = sum(producer.flush(70) for producer in producers)
    print(dict(outcomes), file=sys.stderr)
    sys.exit(left > 0 or set(outcomes) != {"acknowledged"})


main()
