"""Clients with librdkafka's default settings, which log in over TLS as a user with ordinary permissions."""

import itertools
import logging
import threading
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition

from world import BOOTSTRAP, World

TOPIC = "orders"
PARTITIONS = 12
_PASSWORD = "the password of app"
_PAUSE_SECONDS = 0.005

# Partition and offset.
_Place = tuple[int, int]


class Load:
    """Creates the topic and the user. Produces, and consumes in a group, from `start` to `stop`."""

    def __init__(
        self, world: World, *topic_options: str, bootstrap: str = f"{BOOTSTRAP}:9093", ca: str | None = None
    ) -> None:
        self._world = world
        world.klamm("topic", "create", TOPIC, "--partitions", PARTITIONS, *topic_options)
        world.klamm("user", "set", "app", stdin=_PASSWORD)
        world.klamm("acl", "add", "--user=app", "--topic", TOPIC, "--group=app", "--producer", "--consumer")
        logger = logging.Logger("clients")
        logger.addHandler(logging.FileHandler(world.folder / "clients.log"))
        self.config = {
            "bootstrap.servers": bootstrap,
            "security.protocol": "SASL_SSL",
            "ssl.ca.pem": ca or world.secret("klamm-tls")["ca.crt"],
            "sasl.mechanisms": "SCRAM-SHA-512",
            "sasl.username": "app",
            "sasl.password": _PASSWORD,
            "logger": logger,
        }
        self._numbers = itertools.count()
        self._acknowledged: dict[_Place, bytes] = {}
        self._consumed: dict[_Place, bytes] = {}
        self._failures: list[str] = []
        self._slowest = 0.0
        self._threads: list[threading.Thread] = []
        self._is_producing = self._is_consuming = False

    def start(self) -> None:
        self._is_producing = self._is_consuming = True
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._produce, self._consume)]
        for thread in self._threads:
            thread.start()
        self.await_progress()

    def await_progress(self) -> None:
        """Waits until the group has read a new record of each partition."""
        old = set(self._acknowledged)

        def is_done() -> bool:
            new = (self._acknowledged.copy().keys() - old) & self._consumed.copy().keys()
            return len({partition for partition, _ in new}) == PARTITIONS

        self._await("all partitions make progress", is_done)

    def stop(self) -> None:
        self.await_progress()
        producing, consuming = self._threads
        self._is_producing = False
        producing.join()
        self._await("the group has read all", lambda: self._acknowledged.items() <= self._consumed.copy().items())
        self._is_consuming = False
        consuming.join()

    def verify(self) -> str:
        """Reads the topic again: each acknowledged record has to come once, at its offset.

        By default, this producer is not idempotent, so a request that it repeats may leave a copy at another offset."""
        consumer, found = Consumer(self.config | {"group.id": "app", "enable.auto.commit": False}), {}
        consumer.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])

        def has_all() -> bool:
            for message in consumer.consume(100_000, 0.5):
                if not message.error():
                    assert _place(message) not in found, f"{_place(message)} is read twice"
                    found[_place(message)] = message.value()
            return self._acknowledged.keys() <= found.keys()

        self._await("all acknowledged records are read", has_all)
        consumer.close()
        assert self._acknowledged.items() <= found.items(), "an acknowledged record has changed"
        copies = len(found) - len(set(found.values()))
        return f"{len(self._acknowledged)} records, {copies} sent twice; the slowest took {self._slowest:.1f} s"

    def _await(self, what: str, is_done: Callable[[], bool]) -> None:
        self._world.eventually(what, lambda: self._failures or is_done())
        assert not self._failures, f"the producer has given up records: {self._failures[:3]}"

    def _produce(self) -> None:
        producer = Producer(self.config)
        while self._is_producing:
            value = str(next(self._numbers)).encode()
            producer.produce(TOPIC, value.ljust(200), key=value, on_delivery=self._note_delivery)
            producer.poll(0)
            time.sleep(_PAUSE_SECONDS)
        producer.flush()

    def _note_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error or _place(message) in self._acknowledged:
            self._failures.append(str(error or f"{_place(message)} is acknowledged twice"))
        else:
            self._acknowledged[_place(message)] = message.value()
            self._slowest = max(self._slowest, message.latency())

    def _consume(self) -> None:
        consumer = Consumer(self.config | {"group.id": "app", "auto.offset.reset": "earliest"})
        consumer.subscribe([TOPIC])
        while self._is_consuming:
            self._consumed.update({_place(one): one.value() for one in consumer.consume(1000, 0.2) if not one.error()})
        consumer.close()


def _place(message: Message) -> _Place:
    return message.partition(), message.offset()
