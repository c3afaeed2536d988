"""The same as Writer.java, with librdkafka."""

import itertools
import signal
import sys
import time
from pathlib import Path

from confluent_kafka import Producer

brokers, topic, path, name, rate = sys.argv[1:]
stopped = []
signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
with Path(path).open("w") as lines:

    def note(error, sent):
        print(f"error {error}" if error else f"{sent.partition()} {sent.offset()} {sent.value().decode()}", file=lines)

    producer, start = Producer({"bootstrap.servers": brokers, "enable.idempotence": True}), time.monotonic()
    for number in itertools.takewhile(lambda _: not stopped, itertools.count()):
        while len(producer) >= 100_000:
            producer.poll(0.01)
        producer.produce(topic, f"{name}:{number}", f"key{number % 97}", on_delivery=note)
        if number % 10 == 0:
            producer.poll(0)
            time.sleep(max(0, start + number / int(rate) - time.monotonic()) if int(rate) else 0)
    producer.flush()
