"""Writes the disks of three brokers, from which some seeds of the simulation start.

`tests/simulation/whole/swarm/released.rs` reads them, and expects the offsets below.
"""

import tarfile
import time

from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition

from harness.cluster import Cluster
from runner.programs import ROOT, eventually

from .release import client
from .world import World

FILE = ROOT / "tests/simulation/released.tar.gz"
# As in the simulation, whose clients expect one coordinator.
SETTINGS = {"offsets_topic_num_partitions": 1, "transaction_state_log_num_partitions": 1}
KEYS = 12
PLAIN_RECORDS = 100
DELETED_RECORDS = 40


def write(world: World) -> None:
    """Topic `a` has a reused name, several segments, transactions and deleted records. Topic `b` is compacted."""
    cluster = world.cluster(world.no_store(), size=3, own_settings=node_id, **SETTINGS)
    create(cluster, "a")
    cluster.klamm("topic", "delete", "a")
    create(cluster, "a")
    create(cluster, "b", "-c", "cleanup.policy=compact")
    for topic in ["a", "b"]:
        produce(Producer({"bootstrap.servers": cluster.addresses}), topic, range(PLAIN_RECORDS))
    write_transactions(cluster)
    admin = client(cluster)
    for deletion in admin.delete_records([TopicPartition("a", 0, DELETED_RECORDS)]).values():
        deletion.result()
    offsets = ConsumerGroupTopicPartitions("released", [TopicPartition("a", 0, 50)])
    admin.alter_consumer_group_offsets([offsets])["released"].result()
    cluster.stop()
    with tarfile.open(FILE, "w:gz") as archive:
        for broker in cluster.brokers:
            archive.add(broker.directory / "data", str(broker.settings["node.id"]))


def node_id(broker) -> dict[str, int]:
    return {"node.id": int(broker.directory.name.removeprefix("broker-")) + 1}


def create(cluster: Cluster, topic: str, *settings: str) -> None:
    words = ["topic", "create", topic, "--partitions", 1, "--replication", 3, "-c", "segment.ms=500", *settings]
    eventually(f"topic {topic} is created", lambda: cluster.try_klamm(*words).returncode == 0)


def produce(producer: Producer, topic: str, numbers: range) -> None:
    """Writes records as the simulation does: a key of one byte, and a value that begins with a unique number."""
    for number in numbers:
        producer.produce(topic, (1 << 60 | number).to_bytes(8) * 10, bytes([number % KEYS]))
        if number % 5 == 4:
            producer.flush()
            # Time has to pass for segments to roll.
            time.sleep(0.1)


def write_transactions(cluster: Cluster) -> None:
    """Appends five committed records, five aborted ones, and their two markers."""
    producer = Producer({"bootstrap.servers": cluster.addresses, "transactional.id": "released"})
    producer.init_transactions()
    for nth, end in enumerate([producer.commit_transaction, producer.abort_transaction]):
        producer.begin_transaction()
        first = PLAIN_RECORDS + 5 * nth
        produce(producer, "a", range(first, first + 5))
        end()
