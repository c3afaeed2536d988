"""Records whose content depends only on their number, so that readers can detect missing and wrong ones."""

import hashlib
import time

from confluent_kafka import Consumer, Producer, TopicPartition

# Timestamp of the first record in milliseconds. Each further record is one millisecond later.
BEGINNING = int(time.time() * 1000) - 3_600_000

# Log level for librdkafka, which would otherwise report every closed connection, even of brokers that are killed on
# purpose.
QUIET = 2


def key(number):
    return f"key-{number % 1000}"


def value(number):
    return f'{{"id": {number}, "text": "{"x" * (number % 100)}"}}'


def noise(number):
    """Returns a value of one kilobyte that can hardly be compressed."""
    return f'{{"id": {number}, "text": "{hashlib.shake_128(b"%d" % number).hexdigest(500)}"}}'


def measurement(number, chance):
    """Returns a value like that of a device."""
    return (
        f'{{"device": "meter-{number % 5000}", "at": {time_of(number)}, "volts": {chance.gauss(230, 2):.2f}, '
        f'"amperes": {chance.expovariate(0.2):.3f}, "celsius": {chance.gauss(21, 4):.1f}, '
        f'"firmware": "4.1.{number % 7}", '
        f'"state": "{chance.choice(["on", "on", "on", "idle", "fault"])}"}}'
    )


def headers(number):
    return [("a", str(number).encode()), ("a", b"again")]


def time_of(number):
    return BEGINNING + number


def produce(cluster, topic, numbers, partitions=1, value=value, time_of=time_of, **settings):
    """Produces records with librdkafka to all partitions in turn, and waits until all are acknowledged."""
    producer = Producer(
        {
            "bootstrap.servers": cluster.addresses,
            "enable.idempotence": True,
            "linger.ms": 20,
            "queue.buffering.max.messages": 1_000_000,
            "log_level": QUIET,
        }
        | settings
    )
    failed = []

    def delivered(error, _):
        if error:
            failed.append(error)

    for number in numbers:
        record = {
            "key": key(number),
            "value": value(number),
            "headers": headers(number),
            "timestamp": time_of(number),
            "partition": number % partitions,
            "on_delivery": delivered,
        }
        while True:
            try:
                producer.produce(topic, **record)
                break
            except BufferError:
                producer.poll(0.1)
        if number % 1000 == 0:
            producer.poll(0)
    left = producer.flush(300)
    assert left == 0 and not failed, f"{left} records were not acknowledged, {len(failed)} refused: {failed[:1]}"


def paced(numbers, rate):
    """Yields the numbers with a limited rate per second."""
    started = time.monotonic()
    for nth, number in enumerate(numbers):
        time.sleep(max(0, started + nth / rate - time.monotonic()))
        yield number


def digest(lines):
    """Returns a hash of all lines."""
    whole = hashlib.sha256()
    for line in lines:
        whole.update(line.encode() + b"\n")
    return whole.hexdigest()


def reader(cluster, topic, partitions, **settings):
    """Creates a consumer at the beginning of some partitions. It reports an error if records have been deleted."""
    own = {"bootstrap.servers": cluster.addresses, "group.id": "acceptance", "auto.offset.reset": "error"}
    consumer = Consumer(own | settings)
    consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
    return consumer


def consume(cluster, topic, partition, count, seconds=120, **settings):
    """Reads the first `count` records of a partition with librdkafka."""
    consumer = reader(cluster, topic, [partition], **settings)
    until = time.monotonic() + seconds
    read = []
    while len(read) < count:
        assert time.monotonic() < until, f"{len(read)} of {count} records within {seconds} s"
        for message in consumer.consume(10_000, 1):
            assert not message.error(), str(message.error())
            read.append(message)
    consumer.close()
    return read


def consume_all(cluster, topic, partition=0):
    """Reads the committed records of a partition, whose offsets may have gaps."""
    consumer = reader(cluster, topic, [partition], **{"enable.partition.eof": True, "log_level": QUIET})
    read = []
    while not (message := consumer.poll(60)).error():
        read.append(message)
    assert message.error().name() == "_PARTITION_EOF", str(message.error())
    consumer.close()
    return read
