"""Validation loses and reorders nothing at librdkafka's full speed, while schemas change and a leader is killed."""

import collections
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from api import when_available
from runner.programs import LIMIT_SECONDS
from sites import SCHEMAS, Testbed

PARTITIONS = 6
VERSIONS = 10
RECORDS_PER_VERSION = 60_000
PADDING = bytes(200)


def test_a_producer_at_full_speed_changes_its_schema_while_a_leader_is_killed():
    with Testbed() as bed:
        site = bed.site()
        validation = "confluent.value.schema.validation=true"
        site.klamm("topic", "create", "events", "--partitions", PARTITIONS, "--replication", 3, "-c", validation)
        started = time.monotonic()
        ids = produce(site)
        seconds = time.monotonic() - started
        check_records(site, ids)
        return f"{VERSIONS * RECORDS_PER_VERSION} records in {seconds:.1f} s, each once and in order"


def value_of(number, ids):
    return ids[number // RECORDS_PER_VERSION].to_bytes(5) + number.to_bytes(4) + PADDING


def produce(site):
    """Uses each id right after its registration, when most leaders do not know it yet. Returns the ids."""
    outcomes = collections.Counter()

    def count(error, _record):
        outcomes[error and error.name()] += 1

    producer = Producer(site.properties() | {"enable.idempotence": True, "on_delivery": count})
    ids = []
    for version in range(VERSIONS):
        ids.append(when_available(site.endpoints()[0].register, "events-value", str(version)))
        if version == VERSIONS // 2:
            site.wait_for_replicas()
            site.leader(SCHEMAS).kill()
        for number in range(version * RECORDS_PER_VERSION, (version + 1) * RECORDS_PER_VERSION):
            while len(producer) >= RECORDS_PER_VERSION:
                producer.poll(LIMIT_SECONDS)
            producer.produce("events", value_of(number, ids), partition=number % PARTITIONS)
    producer.flush(LIMIT_SECONDS)
    assert outcomes == {None: VERSIONS * RECORDS_PER_VERSION}, outcomes
    return ids


def check_records(site, ids):
    consumer = Consumer(site.properties() | {"group.id": "reader", "enable.auto.commit": False})
    consumer.assign([TopicPartition("events", partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    expected_numbers = list(range(PARTITIONS))
    for _ in range(VERSIONS * RECORDS_PER_VERSION):
        record = consumer.poll(LIMIT_SECONDS)
        assert record is not None, f"the records from {expected_numbers} are missing"
        assert record.value() == value_of(expected_numbers[record.partition()], ids), record.offset()
        expected_numbers[record.partition()] += PARTITIONS
    consumer.close()
