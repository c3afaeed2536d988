"""Clients write orders to topics, and read those of each other."""

import contextlib
import itertools

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

import orders
from runner.programs import LIMIT_SECONDS
from serializers import ID_HEADER, Encoded


class Exchange:
    """Each client owns a topic for each language, and is the first to register its schemas.

    Consecutive calls go to different brokers."""

    def __init__(self, clients, prefix="shop"):
        self._clients = clients
        self._owners = {
            orders.topic(f"{prefix}_{client.name}", language): client
            for client in clients
            for language in orders.LANGUAGES
        }
        self.written = {topic: [] for topic in self._owners}
        self.ids = {}

    def create_topics(self, site, *options):
        names = [topic.name for topic in self._owners]
        site.klamm("topic", "create", *names, "--replication", min(3, len(site.endpoints())), *options)
        return self

    def write(self, site, user="admin"):
        """Each owner writes one order in each of its framings."""
        endpoints = itertools.cycle(site.endpoints(user))
        producer = Producer(site.properties(user) | {"enable.idempotence": True})
        results = []
        for topic, owner in self._owners.items():
            for framing in owner.framings:
                value = orders.order(len(self.written[topic]) + 1)
                with _noting(f"{owner.name} writes {topic.name} with a {framing}"):
                    encoded = owner.encode(next(endpoints), topic, value, framing)
                    assert encoded.framing == framing
                    if not encoded.header:
                        assert self.ids.setdefault(topic, encoded.schema_id) == encoded.schema_id
                producer.produce(
                    topic.name, encoded.value, headers=encoded.headers, callback=lambda error, _: results.append(error)
                )
                self.written[topic].append(value)
        assert producer.flush(LIMIT_SECONDS) == 0
        assert not any(results), results
        assert len(set(self.ids.values())) == len(self._owners), self.ids.values()

    def read(self, site, user="admin"):
        """Each client decodes all records whose framing it knows. Returns the number of decoded values."""
        endpoints = itertools.cycle(site.endpoints(user))
        count = 0
        for topic, records in self._consume(site, user).items():
            for (encoded, expected), client in itertools.product(
                zip(records, self.written[topic], strict=True), self._clients
            ):
                if encoded.framing in client.framings:
                    with _noting(f"{client.name} reads {topic.name}: {encoded}"):
                        value = client.decode(next(endpoints), topic, encoded)
                        assert value == expected, value
                    count += 1
        return count

    def register_again(self, site, user="admin"):
        """Each client gets the owner's id for each topic, although it sends the schema in another form."""
        endpoints = itertools.cycle(site.endpoints(user))
        for topic, client in itertools.product(self._owners, self._clients):
            with _noting(f"{client.name} registers the schemas of {topic.name} again"):
                found = client.encode(next(endpoints), topic, orders.order(1)).schema_id
                assert found == self.ids[topic], f"the id is {found} instead of {self.ids[topic]}"

    def _consume(self, site, user):
        records = {topic.name: [] for topic in self._owners}
        settings = {"group.id": "readers", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
        with contextlib.closing(Consumer(site.properties(user) | settings)) as consumer:
            consumer.assign([TopicPartition(name, 0, OFFSET_BEGINNING) for name in records])
            for message in consumer.consume(sum(map(len, self.written.values())), LIMIT_SECONDS):
                assert not message.error(), message.error()
                header = dict(message.headers() or []).get(ID_HEADER, b"")
                records[message.topic()].append(Encoded(message.value(), header))
        return {topic: records[topic.name] for topic in self._owners}


@contextlib.contextmanager
def _noting(step):
    try:
        yield
    except Exception as error:
        error.add_note(step)
        raise
