"""A committed, an aborted and an open transaction in the stored data of a release."""

from confluent_kafka import Consumer, Producer, TopicPartition

from harness import records
from runner.programs import eventually

TOPIC = "transactions"
GROUP = "transforming"
UNCOMMITTED = {"isolation.level": "read_uncommitted"}
RECORDS = 10


def leave_one_open(cluster):
    """Writes records and a group's offset in each of three transactions, and returns the producer of the open one.

    The open one comes last, so readers find the same records whether it has timed out or not."""
    cluster.klamm("topic", "create", TOPIC, "--partitions", 1)
    producer = new_producer(cluster)
    begin(cluster, producer, "committed", offset=1)
    producer.commit_transaction()
    begin(cluster, producer, "aborted", offset=2)
    producer.abort_transaction()
    begin(cluster, producer, "open", offset=3)
    return producer


def continue_after_open(cluster, read):
    """Checks that the producer's next instance aborts the open transaction, and that readers get past it."""
    producer = new_producer(cluster)
    begin(cluster, producer, "later", offset=4)
    producer.commit_transaction()
    eventually("the commit is visible", lambda: len(read(cluster, TOPIC, 0)) > RECORDS)
    values = [message.value() for message in read(cluster, TOPIC, 0)]
    assert values == [b"committed"] * RECORDS + [b"later"] * RECORDS, values
    member = consumer(cluster)
    (committed,) = member.committed([TopicPartition(TOPIC, 0)], timeout=60)
    member.close()
    assert committed.offset == 4, committed


def new_producer(cluster):
    settings = {"transactional.id": "transformer", "transaction.timeout.ms": 900_000, "log_level": records.QUIET}
    producer = Producer({"bootstrap.servers": cluster.addresses} | settings)
    producer.init_transactions(60)
    return producer


def consumer(cluster):
    return Consumer({"bootstrap.servers": cluster.addresses, "group.id": GROUP, "log_level": records.QUIET})


def begin(cluster, producer, value, offset):
    producer.begin_transaction()
    for _ in range(RECORDS):
        producer.produce(TOPIC, value, partition=0)
    assert producer.flush(60) == 0
    member = consumer(cluster)
    producer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, offset)], member.consumer_group_metadata(), 60)
    member.close()
