"""The relay with a shared directory as its store. These tests need neither root nor an S3 server."""

import re

from confluent_kafka import OFFSET_END, TopicPartition
from region import ALWAYS_RELAY, RACK_SELECTOR, Region, assert_holds, fetched_bytes, producing

from harness import records
from harness.store import Directory
from runner.programs import eventually

TOPIC = "orders"
# A new client is ready before the relay has delivered the last records.
LONG_WINDOW = {"klamm.relay.window.ms": 3000}


def test_a_topic_changes_its_mode_and_its_leader_under_load():
    with Region() as region:
        store = Directory(region.directory)
        cluster = region.cluster(store.settings() | ALWAYS_RELAY | {"klamm.relay.timeout.ms": 3000})
        cluster.create_led_by(TOPIC, [0], {"klamm.relay": "spare"})
        first, *others = cluster.brokers
        with producing(cluster, TOPIC) as numbers:
            wait_until_relayed(cluster.brokers)
            cluster.set_mode(TOPIC, "all")
            wait_until_relayed(cluster.brokers)
            first.kill()
            wait_until_relayed(others)
            first.start()
            cluster.set_mode(TOPIC, "none")
            cluster.wait_until_healthy()
        assert_holds(cluster, TOPIC, numbers)
        cluster.wait_until_replicas_are_equal(TOPIC)
        eventually("no object is left", lambda: not list(store.directory.glob("relay/*/*")))
        return f"{len(numbers)} records"


def wait_until_relayed(brokers):
    before = relayed_bytes(brokers)
    eventually("followers confirm another megabyte from the store", lambda: relayed_bytes(brokers) > before + 1e6)


def relayed_bytes(brokers):
    series = r'^klamm_zone_replication_bytes_total\{.*path="relay"\} (\d+)'
    return sum(int(value) for broker in brokers for value in re.findall(series, broker.metrics(), re.MULTILINE))


def test_a_consumer_at_the_end_gets_to_the_relayed_replica_in_its_rack():
    with Region() as region:
        cluster = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | RACK_SELECTOR)
        cluster.create_led_by(TOPIC, [0], {"klamm.relay": "spare"})
        leader, *followers = cluster.brokers
        readers = []

        def arrives_while_relayed():
            """A swap of the followers' roles lets the relayed one catch up, so such an attempt proves nothing."""
            for reader in readers:
                reader.consumer.close()
            wait_until_relayed([leader])
            swaps = leader.metric('klamm_relay_fallbacks_total{cause="route_changed"}')
            # One for each follower, because the leader chooses which is relayed.
            readers[:] = [RackReader(cluster, follower) for follower in followers]
            for reader in readers:
                eventually(f"a consumer reads in {reader.rack}", reader.reads_nearby)
            return swaps == leader.metric('klamm_relay_fallbacks_total{cause="route_changed"}')

        with producing(cluster, TOPIC) as numbers:
            eventually("the consumers arrive without a swap of the followers", arrives_while_relayed)
            from_leader = fetched_bytes(leader)
            wait_until_relayed([leader])
        for reader in readers:
            reader.assert_reads_until(len(numbers))
            reader.consumer.close()
        assert fetched_bytes(leader) == from_leader, "a consumer has returned to the leader"


def test_the_leader_does_not_hold_a_consumer_for_its_whole_fetch_wait():
    with Region() as region:
        cluster = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | RACK_SELECTOR | LONG_WINDOW)
        cluster.create_led_by(TOPIC, [0], {"klamm.relay": "spare"})
        leader, *followers = cluster.brokers
        with producing(cluster, TOPIC) as numbers:
            wait_until_relayed([leader])
        consumers = []
        for follower in followers:
            patient = {"client.rack": follower.settings["broker.rack"], "fetch.wait.max.ms": 50_000}
            consumers.append(records.reader(cluster, TOPIC, [], **patient))
            consumers[-1].assign([TopicPartition(TOPIC, 0, numbers[-1])])
        for consumer in consumers:
            message = consumer.poll(25)
            assert message and message.offset() == numbers[-1], "the last record has not arrived"
            consumer.close()


def test_an_erasure_finds_a_record_that_only_the_leader_has_yet():
    with Region() as region:
        cluster = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | LONG_WINDOW)
        cluster.create_led_by(TOPIC, [0], {"klamm.relay": "all", "remote.storage.enable": "true"})
        with producing(cluster, TOPIC):
            wait_until_relayed(cluster.brokers)
        records.produce(cluster, TOPIC, [0], acks=1, **{"enable.idempotence": False})
        cluster.klamm("erase", TOPIC, "--key", records.key(0), "--yes")
        # This record waits until the earlier ones are visible.
        records.produce(cluster, TOPIC, [1])
        keys = {message.key().decode() for message in records.consume_all(cluster, TOPIC)}
        assert records.key(0) not in keys and records.key(1) in keys


class RackReader:
    """A consumer in a follower's rack. It starts at the end of the log."""

    def __init__(self, cluster, follower):
        self.rack = follower.settings["broker.rack"]
        self._follower = follower
        self._fetched_before = fetched_bytes(follower)
        self._messages = []
        self.consumer = records.reader(cluster, TOPIC, [], **{"client.rack": self.rack, "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(TOPIC, 0, OFFSET_END)])

    def reads_nearby(self):
        return self._read() and fetched_bytes(self._follower) > self._fetched_before + 100_000

    def assert_reads_until(self, end):
        eventually(f"the consumer in {self.rack} reaches the end", lambda: self._read()[-1].offset() == end - 1)
        expected = [records.noise(number) for number in range(self._messages[0].offset(), end)]
        assert [message.value().decode() for message in self._messages] == expected, f"wrong records in {self.rack}"

    def _read(self):
        for message in self.consumer.consume(10_000, 0.05):
            assert not message.error(), str(message.error())
            self._messages.append(message)
        return self._messages
