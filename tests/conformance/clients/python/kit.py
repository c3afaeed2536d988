"""Functions and types that the checks and adapters of the Python clients share."""

import time
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor

from report import same, wait_until

Record = namedtuple("Record", "partition offset key value headers timestamp")
POOL = ThreadPoolExecutor(2)
# Not too short, because kafka-python starts joining again if a poll times out while it joins.
TURN = 0.4


class Refused(Exception):
    """An error response of the broker, with its name in the protocol."""


def values(count):
    return [b"value-%d-" % i + b"abcdefgh" * (i % 20) for i in range(count)]


def send_all(producer, topic, keys, value):
    """Sends a record for each key without waiting, and then checks all outcomes."""
    futures = [producer.send(topic, key, value) for key in keys]
    producer.flush()
    for future in futures:
        future()


def read(consumer, count):
    """Polls until `count` records have arrived, and checks that there were no more."""
    records = []
    wait_until(f"{count} records", lambda: records.extend(consumer.poll(0.1)) or len(records) >= count)
    same(count, len(records), "records")
    return records


def sizes(seen, *members):
    """Returns the number of partitions of each member after a poll; `seen` counts the records."""
    # In parallel, because a member that joins waits for the others inside its poll.
    for i, records in enumerate(POOL.map(lambda member: member.poll(TURN), members)):
        seen[i] += len(records)
    return [len(member.assignment()) for member in members]


def refused(name, action):
    try:
        action()
    except Refused as error:
        same(name, str(error), "error")
        return
    raise AssertionError(f"it worked but should be {name}")


def patiently(ask):
    """Returns the first response of a coordinator that may still be loading."""
    answers = []

    def answered():
        try:
            answers.append(ask())
        except Refused as error:
            assert str(error) in ("NOT_COORDINATOR", "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE"), str(
                error
            )
        return answers

    wait_until("the coordinator answers", answered)
    return answers[0]


def send_until(producer, topic, acknowledged, errors, stop):
    """Sends continuously, with a limited number of records in flight."""
    pending = []
    number = 0
    while not stop.is_set() or pending:
        if not stop.is_set() and len(pending) < 500:
            value = b"v%d" % number
            pending.append((value, producer.send(topic, b"k%d" % (number % 50), value)))
            number += 1
            if number % 20:
                continue
        producer.serve()
        time.sleep(0.001)
        while pending and pending[0][1].ready():
            value, future = pending.pop(0)
            try:
                future()
                acknowledged.add(value)
            except Refused as error:
                errors.append(repr(error))
                return
