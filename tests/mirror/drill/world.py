"""The two clusters of a drill, with their topics and applications."""

import datetime
import itertools

from confluent_kafka import IsolationLevel, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, OffsetSpec

from . import acls
from .commands import Commands
from .model import GROUPS, PARTITIONS, TOPICS
from .waiting import until_passes
from .workload import Workload

BROKER_SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "auto.create.topics.enable": "false",
    "log.cleaner.backoff.ms": 5000,
    "log.retention.check.interval.ms": 5000,
    "group.streams.initial.rebalance.delay.ms": 0,
    "group.share.record.lock.duration.ms": 15_000,
} | {
    # Members get their partitions with a heartbeat.
    f"group.{kind}.{setting}": 1000
    for kind in ["consumer", "share", "streams"]
    for setting in ["heartbeat.interval.ms", "min.heartbeat.interval.ms"]
}
KAFKA_SETTINGS = {
    f"share.coordinator.state.topic.{setting}": 1 for setting in ["num.partitions", "replication.factor", "min.isr"]
} | {"broker.session.timeout.ms": 9000}
SHARE_GROUP_SETTINGS = {"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"}


def private_topic(cluster):
    """A topic that is not mirrored, although the ACLs for a prefix or a wildcard match its name."""
    return f"orders-of-{cluster}"


# Mirrors show these on a topic. They are no changes of its settings.
READ_ONLY_SETTINGS = ("klamm.mirror.", "klamm.topic.identity")


class World:
    def __init__(self, bed, model):
        self._bed = bed
        self._serial = itertools.count()
        # While a step is performed, this is still the model from before the step.
        self.model = model
        # Acknowledged values that the operator has given up with a resync.
        self.abandoned = set()
        kafka_settings = BROKER_SETTINGS | KAFKA_SETTINGS
        self.sides = {
            "west": bed.klamm(3, BROKER_SETTINGS) if model.is_standby else bed.kafka(settings=kafka_settings),
            "east": bed.klamm(3, BROKER_SETTINGS),
        }
        self._create_resources()
        self.workload = Workload(bed, self.sides)
        self.workload.arrange(model)
        # This also waits until Streams has its internal topics.
        self.original_settings = {topic: until_passes(self.source_settings, topic) for topic in TOPICS}

    @property
    def source(self):
        return self.sides[self.model.source]

    @property
    def target(self):
        return self.sides[self.model.target]

    @property
    def mirror(self):
        return Commands(self._bed, self.target, self.model.source, self.log)

    @property
    def reverse_mirror(self):
        """The primary's mirror of its standby."""
        return Commands(self._bed, self.source, self.model.target, self.log)

    def log(self, line):
        with (self._bed.directory / "operator.log").open("a") as file:
            print(datetime.datetime.now(datetime.UTC).time().isoformat("milliseconds"), line, file=file)

    def unique(self, prefix):
        """A new name or value, which is too long to pass a size fence."""
        return f"{prefix}-{next(self._serial):010}"

    def source_settings(self, topic):
        """The value of each setting. At Kafka also its origin, so that a default differs from an equal override."""
        entries = describe_settings(self.source, "topic", topic)
        if self.model.is_standby:
            return {name: entry.value for name, entry in entries.items() if not name.startswith(READ_ONLY_SETTINGS)}
        return {name: (entry.value, entry.source) for name, entry in entries.items()}

    def _create_resources(self):
        for cluster, side in self.sides.items():
            acls.create(side, acls.FOR_APPLICATIONS)
            side.create(private_topic(cluster))
        for user, grant in self.model.grants.items():
            acls.create(self.source, acls.of_rule(grant.rule, user))
        # Lifting a fence has to restore the limit of one topic, and the default of the other.
        self.source.create("orders", PARTITIONS, max_message_bytes=500_000)
        self.source.create("payments", PARTITIONS)
        entries = [
            ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
            for name, value in SHARE_GROUP_SETTINGS.items()
        ]
        shares = [
            ConfigResource("group", group.name, incremental_configs=entries)
            for group in GROUPS
            if group.kind == "share"
        ]
        for altered in self.source.admin.incremental_alter_configs(shares).values():
            altered.result()


def describe_settings(side, kind, name):
    (described,) = side.admin.describe_configs([ConfigResource(kind, name)], request_timeout=10).values()
    return described.result()


def end_offsets(side, topics, isolation=IsolationLevel.READ_UNCOMMITTED):
    """The high watermarks, or the last stable offsets, by names such as `orders-0`."""
    wanted = {TopicPartition(topic, index): OffsetSpec.latest() for topic in topics for index in range(PARTITIONS)}
    # A client that has listed offsets before keeps its leader epochs, even if brokers refuse them.
    admin = AdminClient(side.client)
    listed = admin.list_offsets(wanted, isolation_level=isolation, request_timeout=10)
    return {f"{partition.topic}-{partition.partition}": end.result().offset for partition, end in listed.items()}


def committed_records(side, topic):
    def read_all_partitions():
        # `Side.records` leaves out partitions without a leader.
        assert len(side.partitions(topic)) == PARTITIONS, f"{topic} lacks a leader"
        records = side.records(topic)
        assert len({record.partition for record in records}) == PARTITIONS, f"a partition of {topic} is empty"
        return records

    return until_passes(read_all_partitions)


def committed_values(side, topic):
    return {record.value.decode() for record in committed_records(side, topic)}
