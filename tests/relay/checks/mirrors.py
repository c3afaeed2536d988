"""A mirror into a topic with `all`."""

from region import ALWAYS_RELAY, Region, assert_holds, log_bytes, producing
from store_proxy import Faults

from harness import records
from runner.programs import eventually

TOPIC = "orders"
# Without the relay, a partition has at most 4 MiB in flight, plus one fetch of the same size.
IN_FLIGHT_BYTES = 10 << 20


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
