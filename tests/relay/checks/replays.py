"""Replays from and into topics that use the relay."""

from region import ALWAYS_RELAY, RACK_SELECTOR, Region, fetched_bytes, log_bytes

from harness import records
from harness.process import Process
from harness.store import Directory
from runner.programs import binary, eventually

RECORDS = 1000


def test_a_replay_that_is_killed_does_not_repeat_the_copies_in_the_relay():
    with Region() as region:
        slow = {"klamm.relay.window.ms": 5000, "klamm.relay.timeout.ms": 10_000}
        cluster = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | slow)
        cluster.create_led_by("source", [0], {})
        cluster.create_led_by("target", [0], {"klamm.relay": "all"})
        records.produce(cluster, "source", range(RECORDS))
        leader, follower, _ = cluster.brokers
        replay = ["replay", "run", "source", "--to", "target", "--name", "again"]
        first = Process([binary(), *replay, "--rate", 100, "-b", cluster.addresses], region.directory / "replay.log")
        eventually("an object has copies", lambda: leader.metric("klamm_relay_memory_bytes") > 1000)
        eventually("the follower lacks them", lambda: log_bytes(leader, "target") > log_bytes(follower, "target"))
        first.kill()
        cluster.klamm(*replay)
        copies = cluster.klamm("replay", "export", "target").splitlines()
        assert len(copies) == RECORDS, len(copies)


def test_an_export_reads_from_the_leader_although_it_has_the_rack_of_a_follower():
    with Region() as region:
        cluster = region.cluster(Directory(region.directory).settings() | ALWAYS_RELAY | RACK_SELECTOR)
        cluster.create_led_by("source", [0], {"klamm.relay": "spare"})
        records.produce(cluster, "source", range(RECORDS))
        for follower in cluster.brokers[1:]:
            rack = follower.settings["broker.rack"]
            lines = cluster.klamm("replay", "export", "source", "-X", f"client.rack={rack}").splitlines()
            assert len(lines) == RECORDS, len(lines)
            assert fetched_bytes(follower) == 0, f"the export has read in {rack}"
