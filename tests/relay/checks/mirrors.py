"""Mirrors from and into topics with `all`."""

from region import ALWAYS_RELAY, Region, assert_holds, log_bytes, producing
from store_proxy import Faults

from harness import records
from harness.store import Directory
from runner.programs import eventually

TOPIC = "orders"
# Without the relay, a partition has at most 4 MiB in flight, plus one fetch of the same size.
IN_FLIGHT_BYTES = 10 << 20
BATCHES = 200
ONE_RECORD_A_BATCH = {"enable.idempotence": False, "batch.num.messages": 1}


def test_a_mirror_keeps_fetching_while_its_copies_wait_for_the_store():
    with Region() as region:
        bucket = region.zones_and_bucket()
        source = region.cluster({})
        target = region.cluster(bucket.settings() | ALWAYS_RELAY | {"klamm.relay": "all"})
        source.create_led_by(TOPIC, [0], {})
        target.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", TOPIC)
        bucket.set_faults(Faults(delay_seconds=3))

        def unacknowledged_bytes():
            *_, of_faster_follower, of_leader = sorted(log_bytes(broker, TOPIC) for broker in target.brokers)
            return of_leader - of_faster_follower

        with producing(source, TOPIC, rate=3000) as numbers:
            eventually("10 MiB wait for the store", lambda: unacknowledged_bytes() > IN_FLIGHT_BYTES)
        bucket.set_faults(Faults())
        records.consume(target, TOPIC, 0, len(numbers))
        assert_holds(target, TOPIC, numbers)


def test_forwarded_batches_wait_for_the_store_together():
    with Region() as region:
        primary = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY)
        standby = region.cluster({})
        primary.create_led_by(TOPIC, [0], {"klamm.relay": "all"})
        standby.klamm("mirror", "create", "old", "--from", primary.addresses, "--topics", TOPIC, "--forward")
        with producing(primary, TOPIC, rate=20) as numbers:
            eventually("the probes have passed", lambda: written_objects(primary) > 5)
        records.consume(standby, TOPIC, 0, len(numbers))

        before = written_objects(primary)
        forwarded = range(len(numbers), len(numbers) + BATCHES)
        records.produce(standby, TOPIC, forwarded, value=records.noise, **ONE_RECORD_A_BATCH)
        objects = written_objects(primary) - before
        assert 0 < objects < BATCHES / 4, objects
        assert_holds(primary, TOPIC, range(forwarded.stop))
        return f"{objects:.0f} objects"


def test_a_resync_does_not_wait_for_the_store_with_each_saved_batch():
    with Region() as region:
        source = region.cluster({})
        target = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | {"klamm.relay": "all"})
        source.create_led_by(TOPIC, [0], {})
        records.produce(source, TOPIC, range(1))
        target.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", TOPIC)
        target.leader(TOPIC)
        records.consume(target, TOPIC, 0, 1)
        target.klamm("mirror", "promote", "old", "--force", "--fence", "none", "--yes")
        # Enough to outlast the first second of the new topic, in which no leader uses the relay.
        saved = range(10 * BATCHES)
        records.produce(target, TOPIC, saved, value=records.noise, **ONE_RECORD_A_BATCH)

        before = written_objects(target)
        target.klamm("mirror", "resync", "old", TOPIC, "--execute")
        objects = written_objects(target) - before
        assert objects < BATCHES / 4, objects
        assert len(records.consume_all(target, f"{TOPIC}.unmirrored")) == len(saved)


def written_objects(cluster):
    return sum(broker.metric('klamm_relay_requests_total{verb="put"}') for broker in cluster.brokers)
