"""A client that sends exactly the request that it is given, to the broker that should get it."""

from typing import NamedTuple

import formats
import wire

from runner.programs import eventually

EARLIEST = -2
LATEST = -1
TIMEOUT_MS = 60_000


class Transaction(NamedTuple):
    producer: formats.Producer
    offset: int


def on(topic, index=0, **fields):
    """Returns the field `topics` of a request for one partition."""
    return [{"name": topic, "partitions": [{"index": index, **fields}]}]


def only(response):
    """Returns the result of a request for one partition."""
    (topic,) = response["topics"]
    (partition,) = topic["partitions"]
    return partition


def new_topic(name, partitions=1, replicas=-1, settings=None, assignments=()):
    entries = [{"name": setting, "value": value} for setting, value in (settings or {}).items()]
    return {
        "name": name,
        "partitions": partitions,
        "replicas": replicas,
        "assignments": assignments,
        "settings": entries,
    }


class RawClient:
    def __init__(self, bed, side):
        self.side = side
        self.ports = [broker.port for broker in side.brokers]
        self._bed = bed
        self._connections = {}

    def ask(self, port, api, version, /, **fields):
        if port not in self._connections:
            self._connections[port] = self.connect(port)
        response = self._connections[port].ask(api, version, **fields)
        if response is None:
            del self._connections[port]
        return response

    def connect(self, port, client="old-client"):
        connection = wire.Connection(port, client)
        self._bed.callback(connection.close)
        return connection

    def insist(self, port, api, version, /, **fields):
        """Repeats a request until it succeeds. `port` is a function, because a coordinator can move."""

        def succeeds():
            response = self.ask(port(), api, version, **fields)
            results = [result for topic in response.get("topics", []) for result in topic["partitions"]] or [response]
            return all(result.get("error") == 0 for result in results) and response

        return eventually(f"{api.name} succeeds", succeeds)

    def metadata(self, *topics, port=None):
        return self.ask(port or self.ports[0], wire.METADATA, 7, topics=topics, creates=False)

    def partitions(self, topic, port=None):
        return {found["index"]: found for found in self.metadata(topic, port=port)["topics"][0]["partitions"]}

    def port_of(self, broker):
        return {found["id"]: found["port"] for found in self.metadata()["brokers"]}.get(broker, self.ports[0])

    def leader(self, topic, index=0):
        """Returns the port of a partition's leader, or any port if there is no such partition."""
        return self.port_of(self.partitions(topic).get(index, {}).get("leader"))

    def controller(self):
        return self.port_of(self.metadata()["controller"])

    def coordinator(self, name, kind=0):
        return self.insist(lambda: self.ports[0], wire.FIND_COORDINATOR, 1, name=name, kind=kind)["port"]

    def create(self, topic, partitions=1, settings=None):
        topics = [new_topic(topic, partitions, len(self.ports), settings)]
        fields = {"topics": topics, "timeout": TIMEOUT_MS, "only_validates": False}
        (created,) = self.ask(self.controller(), wire.CREATE_TOPICS, 2, **fields)["topics"]
        assert created["error"] == 0, created
        self.wait_for(topic)

    def wait_for(self, topic):
        """Waits until all brokers know the topic, and its leaders answer."""
        eventually(f"{topic} is known", lambda: all(self.partitions(topic, port) for port in self.ports))
        for index in self.partitions(topic):
            self.offset_at(topic, index, LATEST)

    def offset_at(self, topic, index, time):
        fields = {"replica": -1, "topics": on(topic, index, time=time)}
        return only(self.insist(lambda: self.leader(topic, index), wire.LIST_OFFSETS, 1, **fields))["offset"]

    def produce(self, version, topic, records, index=0, acks=-1, transactional_id=None, port=None):
        fields = {"transactional_id": transactional_id, "acks": acks, "timeout": TIMEOUT_MS}
        port = port or self.leader(topic, index)
        return self.ask(port, wire.PRODUCE, version, topics=on(topic, index, records=records), **fields)

    def fetch(self, version, topic, offset, index=0, max_bytes=1 << 20, port=None):
        """Returns a response whose field `records` is decoded."""
        fields = {"replica": -1, "wait": 0, "min_bytes": 0, "max_bytes": 50 << 20}
        topics = on(topic, index, offset=offset, max_bytes=max_bytes)
        response = self.ask(port or self.leader(topic, index), wire.FETCH, version, topics=topics, **fields)
        if response:
            partition = only(response)
            partition["records"] = formats.read(partition["records"])
        return response

    def begin(self, topic, codec, records):
        """Writes records in a new transaction, as a current producer does."""
        given = self._coordinate(topic, wire.INIT_PRODUCER_ID, timeout=TIMEOUT_MS)
        producer = formats.Producer(given["producer"], given["epoch"], 0)
        topics = [{"name": topic, "partitions": [0]}]
        self._coordinate(topic, wire.ADD_PARTITIONS_TO_TXN, producer=producer.id, epoch=producer.epoch, topics=topics)
        written = only(self.produce(7, topic, formats.current_batch(codec, records, producer), transactional_id=topic))
        assert written["error"] == 0, written
        return Transaction(producer, written["offset"])

    def transact(self, topic, codec, records, commits):
        """Writes a whole transaction, waits for its marker, and returns its first offset."""
        producer, offset = self.begin(topic, codec, records)
        self._coordinate(topic, wire.END_TXN, producer=producer.id, epoch=producer.epoch, commits=commits)
        eventually("the marker is written", lambda: self.offset_at(topic, 0, LATEST) > offset + len(records))
        return offset

    def _coordinate(self, name, api, **fields):
        return self.insist(lambda: self.coordinator(name, kind=1), api, 0, transactional_id=name, **fields)
