"""The kernel's counters show which bytes cross zones."""

from region import Region
from store_proxy import Faults

from harness import records
from runner.programs import eventually

TOPIC = "orders"
RECORDS = 3000
RECORD_BYTES = 10_000
RATE = 1000
# A lane needs a probe before it works, and a busy machine makes the followers of `spare` swap roles. Both only add
# bytes, so one good round is proof.
ROUNDS_MAX = 20


def test_the_relay_saves_traffic_except_while_the_store_is_stopped():
    with Region() as region:
        bucket = region.zones_and_bucket()
        bucket.set_faults(Faults(delay_seconds=0.05))
        cluster = region.cluster(bucket.settings("klamm.archive.url") | {"klamm.relay.timeout.ms": 3000})
        cluster.create_led_by(TOPIC, [0], {})
        leader = cluster.brokers[0]
        rounds = Rounds(region, cluster)

        assert rounds.until_below(2.2) > 2
        assert not bucket.counts(), f"`none` has used the store: {bucket.counts()}"
        cluster.set_mode(TOPIC, "spare")
        assert rounds.until_below(1.2) > 1
        cluster.set_mode(TOPIC, "all")
        rounds.until_below(0.1)

        bucket.server.kill()

        def is_reported():
            assert rounds.run() > 2, rounds.ratios
            return leader.metric("klamm_relay_suspended") == 2 and cluster.relay_notes()

        eventually("the gauge and the status report the outage", is_reported)
        bucket.server.start()
        rounds.until_below(0.1)
        assert leader.metric("klamm_relay_suspended") == 0
        eventually("the note is gone", lambda: not cluster.relay_notes())

        ids = [int(message.value()) for message in records.consume_all(cluster, TOPIC)]
        assert ids == list(range(len(rounds.ratios) * RECORDS)), "records are lost, duplicated or out of order"
        cluster.wait_until_replicas_are_equal(TOPIC)
        eventually("no object is left", lambda: not bucket.relay_objects())
        return "bytes between zones for each byte, by round: " + ", ".join(f"{ratio:.2f}" for ratio in rounds.ratios)


class Rounds:
    def __init__(self, region, cluster):
        self._region = region
        self._cluster = cluster
        self.ratios = []

    def run(self):
        """Produces 30 MB in the leader's zone, and returns the bytes between zones for each byte."""
        before = self._region.crossed_bytes()
        first = len(self.ratios) * RECORDS
        numbers = records.paced(range(first, first + RECORDS), RATE)
        errors = []
        settings = {"linger.ms": 100, "error_cb": errors.append}
        with self._region.zones[0].entered():
            records.produce(self._cluster, TOPIC, numbers, value=padded, **settings)
        assert not errors, errors
        self._cluster.replicated_bytes(TOPIC)
        self.ratios.append((self._region.crossed_bytes() - before) / (RECORDS * RECORD_BYTES))
        return self.ratios[-1]

    def until_below(self, limit):
        assert any(self.run() < limit for _ in range(ROUNDS_MAX)), f"never below {limit}: {self.ratios}"
        return self.ratios[-1]


def padded(number):
    return str(number).ljust(RECORD_BYTES)
