"""Clusters on both sides of a mirror, and librdkafka's view of each. Everything ends with the test."""

import contextlib
import json
import os
import secrets
import shutil
import tempfile
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic
from kafkas import Kafka

from harness.cluster import Cluster
from harness.process import Process
from harness.records import QUIET
from runner.programs import eventually

# Brokers inherit this, and so never look for the credentials of this machine.
for variable in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[variable]
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "NO_PROXY": "*", "no_proxy": "*"}

# Kafka's numbers for the settings of a topic, and of a group.
SET_ON_RESOURCE = (1, 8)


class Record(NamedTuple):
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    headers: list | None
    timestamp: tuple


class Testbed(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.directory = Path(tempfile.mkdtemp(prefix="klamm-mirror-"))
        self._count = 0

    def __exit__(self, kind, error, trace):
        super().__exit__(kind, error, trace)
        if isinstance(error, Exception):
            error.add_note(f"logs are in {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def path(self, name):
        self._count += 1
        return self.directory / f"{self._count}-{name}"

    def _own(self, running):
        self.callback(running.kill)
        return running

    def kafka(self, version="4.4", size=1, **options):
        return Side(self._own(Kafka(self.path("kafka"), version, size, **options)))

    def klamm(self, size=1, settings=None, **options):
        common = {
            "klamm.http.listeners": "",
            "klamm.cluster.secret": secrets.token_hex(),
            "log.cleaner.backoff.ms": 200,
        }
        common |= {"offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3}
        side = Side(self._own(Cluster(self.path("klamm"), size, common | (settings or {}), **options)))
        eventually("the cluster has formed", lambda: len(side.admin.list_topics(timeout=60).brokers) == size)
        return side

    def program(self, name, *words):
        return self._own(Process(words, self.path(f"{name}.log")))

    def file(self, name, text):
        path = self.path(name)
        path.write_text(text)
        return path


class Side:
    """A cluster of Kafka or Klamm."""

    def __init__(self, cluster):
        self.cluster, self.brokers, self.addresses = cluster, cluster.brokers, cluster.addresses
        self.client = {"bootstrap.servers": self.addresses, "log_level": QUIET}
        self.admin = AdminClient(self.client)

    def create(self, topic, partitions=1, **settings):
        """`_` in the names of settings stands for `.`."""
        new = NewTopic(topic, partitions, config={name.replace("_", "."): value for name, value in settings.items()})
        eventually(
            "all brokers are known", lambda: len(self.admin.list_topics(timeout=60).brokers) == len(self.brokers)
        )
        self.admin.create_topics([new], operation_timeout=60)[topic].result()
        eventually(f"{topic} has leaders", lambda: len(self.partitions(topic)) == partitions)

    def delete(self, topic):
        self.admin.delete_topics([topic], operation_timeout=60)[topic].result()
        eventually(f"{topic} is gone", lambda: topic not in self.admin.list_topics(timeout=60).topics)

    def partitions(self, topic):
        """The numbers of the partitions that have a leader."""
        known = self.admin.list_topics(timeout=60).topics.get(topic)
        return [number for number, one in known.partitions.items() if one.leader >= 0] if known else []

    def settings(self, topic):
        (described,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return {name: entry.value for name, entry in described.result().items()}

    def own_settings(self, name, kind="topic"):
        """Those that are set on the topic or group itself."""
        (described,) = self.admin.describe_configs([ConfigResource(kind, name)]).values()
        return {key: entry.value for key, entry in described.result().items() if entry.source in SET_ON_RESOURCE}

    def configure(self, resource, name, value, kind="topic"):
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        (altered,) = self.admin.incremental_alter_configs(
            [ConfigResource(kind, resource, incremental_configs=[entry])]
        ).values()
        altered.result()

    def delete_records(self, topic, offset):
        (deleted,) = self.admin.delete_records([TopicPartition(topic, 0, offset)]).values()
        deleted.result()

    def producer(self, **settings):
        return Producer(
            self.client
            | {"enable.idempotence": True}
            | {name.replace("_", "."): value for name, value in settings.items()}
        )

    def produce(self, topic, values, key=lambda value: None, producer=None, **settings):
        """Returns the result of each record: its offset, or its error."""
        producer, results = producer or self.producer(**settings), []
        for value in values:
            producer.produce(
                topic,
                str(value),
                key(value),
                headers={"of": "test"},
                on_delivery=lambda error, sent: results.append(error or sent.offset()),
            )
        assert producer.flush(120) == 0
        return results

    def write(self, *arguments, **options):
        """Like `produce`, for records that have to be acknowledged."""
        offsets = self.produce(*arguments, **options)
        assert all(isinstance(offset, int) for offset in offsets), {
            str(one) for one in offsets if not isinstance(one, int)
        }
        return offsets

    def consumer(self, group, callbacks=None, **settings):
        own = {"group.id": group, "auto.offset.reset": "error", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        return Consumer(
            self.client | own | (callbacks or {}) | {name.replace("_", "."): value for name, value in settings.items()}
        )

    def records(self, topic, isolation="read_committed"):
        """Reads all records of a topic, by partition and offset."""
        left, read = set(eventually(f"{topic} has leaders", lambda: self.partitions(topic))), []
        consumer = self.consumer("reader", enable_partition_eof=True, isolation_level=isolation, check_crcs=True)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in left])

        def has_read_all():
            for one in consumer.consume(1_000_000, 0.1):
                if one.error():
                    assert one.error().code() == KafkaError._PARTITION_EOF, one.error()
                    left.discard(one.partition())
                else:
                    read.append(
                        Record(one.partition(), one.offset(), one.key(), one.value(), one.headers(), one.timestamp())
                    )
            return not left

        with contextlib.closing(consumer):
            eventually(f"{topic} is read", has_read_all)
        return sorted(read, key=lambda record: record[:2])

    def values(self, topic):
        return [record.value.decode() for record in self.records(topic)]

    def commit(self, group, topic, offset):
        def is_committed():
            try:
                return consumer.commit(offsets=[TopicPartition(topic, 0, offset, "a note")], asynchronous=False)
            except KafkaException as refusal:
                # librdkafka gives up before a new Kafka on a busy machine has loaded its coordinator.
                if refusal.args[0].code() not in (KafkaError.COORDINATOR_LOAD_IN_PROGRESS, KafkaError.NOT_COORDINATOR):
                    raise
                return None

        with contextlib.closing(self.consumer(group)) as consumer:
            eventually(f"{group} has committed", is_committed)

    def committed(self, group):
        """The offset of each topic's first partition."""
        listed = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
        return {one.topic: one.offset for one in listed.topic_partitions if one.partition == 0}

    def offsets(self, group, topic):
        """The group's offset for each partition. Unlike `committed`, this is safe while brokers restart: librdkafka's
        admin client can fail an assertion if it loses a coordinator."""
        partitions = [TopicPartition(topic, partition) for partition in self.partitions(topic)]
        with contextlib.closing(self.consumer(group)) as consumer:
            return {found.partition: found.offset for found in consumer.committed(partitions, timeout=60)}

    # The rest is for Klamm.

    def mirror(self, *words):
        return self.cluster.klamm("mirror", *words)

    def refusal(self, *words):
        """Runs a command of `klamm mirror` that has to fail, and returns its message."""
        done = self.cluster.try_klamm("mirror", *words)
        assert done.returncode != 0, done.stdout
        return done.stderr

    def follow(self, source, *options, topics=".*", name="old"):
        return self.mirror("create", name, "--from", source.addresses, "--topics", topics, *options)

    def wait_for(self, what, condition, name="old"):
        """Waits until the status of a mirror meets a condition, and returns it."""
        seen = [None]

        def meets():
            done = self.cluster.try_klamm("mirror", "status", name, "--output", "json")
            seen[0] = done.stdout + done.stderr
            return done.returncode == 0 and condition(status := json.loads(done.stdout)) and status

        try:
            return eventually(what, meets)
        except AssertionError as error:
            error.add_note(seen[0])
            raise

    def wait_for_topic(self, topic, name="old", **expected):
        """A field is expected to have a value, or to contain a text. Returns the topic's status."""

        def matches(status):
            found = [one for one in status["topics"] if one["name"] == topic]
            return [
                one
                for one in found
                if all(
                    one[key] == value or (isinstance(value, str) and key != "state" and value in str(one[key]))
                    for key, value in expected.items()
                )
            ]

        return matches(self.wait_for(f"{topic} has {expected}", matches, name))[0]

    def wait_for_copy(self, source, *topics):
        for topic in topics:
            eventually(
                f"{topic} is copied",
                lambda topic=topic: self.partitions(topic) and self.records(topic) == source.records(topic),
            )

    def promote(self, *words, name="old"):
        """Repeats the command until the topics are ready."""
        eventually(
            "the topics are promoted",
            lambda: self.cluster.try_klamm("mirror", "promote", name, "--quiet", "1s", *words).returncode == 0,
        )
