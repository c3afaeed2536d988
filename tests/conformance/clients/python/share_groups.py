"""Checks of librdkafka's share consumer (KIP-932), under load."""

import threading

from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from connection import of_librdkafka
from consumer_groups import AHEAD_MAX, PARTITIONS
from report import REPLICAS, check, kill_broker, same, wait_until

GROUP = TOPIC = "shared"


class Application:
    """A producer of numbers, and members that release each thousandth one the first time."""

    def __init__(self):
        self.accepted, self.faults, self.sent = set(), [], 0
        self.sent_all, self.ending = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=work, daemon=True) for work in [self.send, self.read, self.read]]
        for thread in self.threads:
            thread.start()

    def send(self):
        producer = Producer({**of_librdkafka(), "enable.idempotence": True})
        while not self.sent_all.is_set():
            for _ in range(0 if self.sent - len(self.accepted) > AHEAD_MAX else 600):
                producer.produce(TOPIC, b"%d" % self.sent, partition=self.sent % PARTITIONS)
                self.sent += 1
            producer.poll(0.001)
        producer.flush()

    def read(self):
        with ShareConsumer({**of_librdkafka(), "group.id": GROUP, "share.acknowledgement.mode": "explicit"}) as member:
            member.subscribe([TOPIC])
            while not self.ending.is_set():
                try:
                    for message in member.poll(0.1):
                        self.work(member, message)
                except KafkaException as error:
                    self.faults.append(str(error))

    def work(self, member, message):
        number = int(message.value())
        if number % 1000 == 0 and message.delivery_count() == 1:
            member.acknowledge(message, AcknowledgeType.RELEASE)
        else:
            member.acknowledge(message, AcknowledgeType.ACCEPT)
            self.accepted.add(number)

    def await_accepted(self, count):
        wait_until("the members continue", lambda: self.faults or len(self.accepted) >= count)
        same([], self.faults[:1], "first fault")


def brokers_are_killed(client):
    client.create_topic(TOPIC, PARTITIONS, {})
    earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ConfigResource.Type.GROUP, GROUP, incremental_configs=[earliest])
    client.admin.incremental_alter_configs([resource])[resource].result()
    application = Application()
    try:
        for broker in range(1, REPLICAS + 1):
            application.await_accepted(application.sent + AHEAD_MAX)
            kill_broker(broker)
        application.await_accepted(application.sent + AHEAD_MAX)
        application.sent_all.set()
        application.threads[0].join()
        application.await_accepted(application.sent)
    finally:
        application.sent_all.set()
        application.ending.set()
    for thread in application.threads:
        thread.join()
    client.delete_topic(TOPIC)


def run(client):
    check("share/brokers-are-killed", brokers_are_killed, client)
