"""After each pause, writes a record and reads it back. Arguments: ADDRESS MILLISECONDS..."""

import os
import sys
import time

from confluent_kafka import Consumer, KafkaError, Producer
from login import LOGIN


def fail(error, _record=None):
    if error:
        print(error, file=sys.stderr)
        # `flush` does not pass on an exception from `error_cb`.
        os._exit(1)


def fail_if_refused(error):
    if error.code() == KafkaError._AUTHENTICATION:
        fail(error)


address, *pauses = sys.argv[1:]
settings = LOGIN | {"bootstrap.servers": address, "error_cb": fail_if_refused}
producer = Producer(settings)
# A pause can be longer than the default of `max.poll.interval.ms`.
consumer = Consumer(
    settings | {"group.id": "billing", "auto.offset.reset": "earliest", "max.poll.interval.ms": 3_600_000}
)
consumer.subscribe(["orders"])
for number, pause in enumerate(pauses):
    time.sleep(int(pause) / 1000)
    producer.produce("orders", str(number), on_delivery=fail)
    producer.flush()
    record = consumer.poll(60)
    fail(record.error())
    print("read", record.value().decode(), flush=True)
consumer.close()
