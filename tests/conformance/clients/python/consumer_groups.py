"""Checks of librdkafka with group.protocol=consumer (KIP-848), under load."""

import threading

from confluent_kafka import Consumer, KafkaException, Producer

from connection import of_librdkafka
from report import REPLICAS, check, kill_broker, same, wait_until

PARTITIONS = 6
# How many records the producer may be ahead of the consumers.
AHEAD_MAX = 20_000


class Application:
    """A producer and consumers on their own threads. Consumers commit when they give up partitions."""

    def __init__(self, client, group):
        self.client, self.group, self.topic = client, group, f"of-{group}"
        client.create_topic(self.topic, PARTITIONS, {})
        self.positions, self.owners, self.members, self.faults = [0] * PARTITIONS, {}, [], []
        self.changes = self.sent = 0
        self.ending = threading.Event()
        self.sender = threading.Thread(target=self.send, daemon=True)
        self.sender.start()

    def send(self):
        producer = Producer({**of_librdkafka(), "enable.idempotence": True})
        while not self.ending.is_set():
            for _ in range(0 if self.sent - sum(self.positions) > AHEAD_MAX else 600):
                producer.produce(self.topic, b"value", partition=self.sent % PARTITIONS)
                self.sent += 1
            producer.poll(0.001)
        producer.flush()

    def await_progress(self):
        goal = self.sent + AHEAD_MAX
        wait_until("the consumers continue", lambda: self.faults or sum(self.positions) > goal)
        same([], self.faults[:1], "first fault")

    def await_stable(self, protocol):
        def is_stable():
            same([], self.faults[:1], "first fault")
            if len(self.owners) < PARTITIONS or set(self.owners.values()) != set(self.members):
                return False
            found = self.client.admin.describe_consumer_groups([self.group])[self.group].result()
            return (found.type.name.lower(), found.state.name) == (protocol, "STABLE")

        wait_until(f"the group is stable as {protocol}", is_stable)
        self.await_progress()

    def finish(self):
        self.ending.set()
        self.sender.join()
        wait_until("all records are read", lambda: sum(self.positions) == self.sent)
        for member in list(self.members):
            member.stop()
        same([], self.faults[:1], "first fault")
        # Kafka's tool would take minutes to check its files.
        self.client.delete_topic(self.topic)


class Member:
    def __init__(self, application, protocol, subscription=None):
        self.app, self.ending = application, threading.Event()
        # The partitions of which nothing was read since they were assigned.
        self.unread = set()
        settings = {"group.id": application.group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        self.consumer = Consumer({**of_librdkafka(), **settings})
        callbacks = {"on_assign": self.assigned, "on_revoke": self.revoked, "on_lost": self.lost}
        self.consumer.subscribe([subscription or application.topic], **callbacks)
        self.thread = threading.Thread(target=self.read, daemon=True)
        application.members.append(self)
        self.thread.start()

    def read(self):
        positions = self.app.positions
        while not self.ending.is_set():
            # One at a time: consume() would return records of partitions that it has given up meanwhile.
            message = self.consumer.poll(0.1)
            if message is not None and not message.error():
                if message.offset() != positions[message.partition()]:
                    # Only a member's first record depends on the offset that the broker has stored.
                    where = "first" if message.partition() in self.unread else "later"
                    expected = positions[message.partition()]
                    self.app.faults.append(f"read {message.offset()} instead of {expected}, as a {where} record")
                self.unread.discard(message.partition())
                positions[message.partition()] = message.offset() + 1
        self.consumer.close()

    def stop(self):
        self.ending.set()
        self.thread.join()
        self.app.members.remove(self)

    def assigned(self, _consumer, partitions):
        self.app.changes += len(partitions)
        for one in partitions:
            self.unread.add(one.partition)
            if self.app.owners.setdefault(one.partition, self) is not self:
                self.app.faults.append(f"partition {one.partition} has two owners")

    def revoked(self, consumer, partitions):
        self.app.changes += len(partitions)
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            if error.args[0].name() != "_NO_OFFSET":
                self.app.faults.append(f"a commit was refused: {error}")
        for one in partitions:
            del self.app.owners[one.partition]

    def lost(self, _consumer, partitions):
        self.app.faults.append(f"a member was fenced, and has lost {partitions}")


def migration(client):
    """Replaces one member after the other, to the new protocol and back. Nothing is read twice."""
    application = Application(client, "migration")
    for _ in range(2):
        Member(application, "classic")
    application.await_stable("classic")
    for protocol in ["consumer", "classic"]:
        for expected in ["consumer", protocol]:
            Member(application, protocol)
            application.await_stable("consumer")
            application.members[0].stop()
            application.await_stable(expected)
    application.finish()


def brokers_are_killed(client):
    application = Application(client, "killed")
    for subscription in [None, None, "^of-kill.*"]:
        Member(application, "consumer", subscription)
    application.await_stable("consumer")
    changes = application.changes
    for broker in range(1, REPLICAS + 1):
        kill_broker(broker)
        application.await_progress()
    same(changes, application.changes, "partitions that were assigned or revoked")
    application.finish()


def run(client):
    check("consumer/migration", migration, client)
    check("consumer/brokers-are-killed", brokers_are_killed, client)
