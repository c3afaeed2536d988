"""Checks of a client at full speed, with its default settings. The key of a record is its number."""

import itertools
import os
import pathlib
import time
from collections.abc import Iterable, Iterator

from kit import read
from report import check, same

PARTITIONS = 3
RECORDS = 10_000
TRANSACTIONS = 10
TRANSACTION_RECORDS_MAX = 10_000
TRANSACTION_SECONDS = 0.1
# Small, because the libraries in pure Python spend most of their time on checksums.
VALUE = b"v" * 50
LOGS = ("compacted", "transactional")


def run(matrix):
    check("busy/idempotent", idempotent, matrix)
    check("busy/transactional", transactional, matrix)
    for topic in LOGS:
        check(f"busy/read-{topic}", read_log, matrix, topic)


def idempotent(matrix):
    topic = matrix.topic(PARTITIONS)
    producer = matrix.client.default_producer()
    producer.send_all(topic, (b"%d" % number for number in range(RECORDS)), VALUE)
    producer.close()
    each_once(matrix, topic, RECORDS)


def transactional(matrix, settings=None, records_max=TRANSACTION_RECORDS_MAX):
    topic = matrix.topic(PARTITIONS)
    producer = matrix.client.default_producer("busy", **(settings or {}))
    numbers = itertools.count()
    for _ in range(TRANSACTIONS):
        producer.begin()
        producer.send_all(topic, keys_of_transaction(itertools.islice(numbers, records_max)), VALUE)
        producer.commit()
    producer.close()
    each_once(matrix, topic, next(numbers))


def keys_of_transaction(numbers: Iterable[int]) -> Iterator[bytes]:
    deadline = time.monotonic() + TRANSACTION_SECONDS
    for number in numbers:
        yield b"%d" % number
        if time.monotonic() > deadline:
            return


def each_once(matrix, topic, count):
    in_order(count, [(r.partition, int(r.key)) for r in read_with_defaults(matrix, topic, PARTITIONS, count)])


def in_order(count: int, found: list[tuple[int, int]]) -> None:
    """Checks pairs of a partition and a number. A key has one partition, so rising numbers rule out duplicates."""
    same(count, len(found), "records")
    last: dict[int, int] = {}
    for partition, number in found:
        assert last.get(partition, -1) < number, f"{number} follows {last[partition]}"
        last[partition] = number


def read_log(matrix, topic):
    keys = keys_of_log(topic)
    same(keys, [record.key.decode() for record in read_with_defaults(matrix, topic, 1, len(keys))], "keys")


def keys_of_log(topic: str) -> list[str]:
    """Returns the committed keys of a topic that the runner has written."""
    return pathlib.Path(os.environ["KLAMM_SCRATCH"], f"{topic}.keys").read_text().split()


def read_with_defaults(matrix, topic, partitions, count):
    consumer = matrix.client.default_consumer()
    consumer.assign([(topic, partition) for partition in range(partitions)])
    records = read(consumer, count)
    consumer.close()
    return records
