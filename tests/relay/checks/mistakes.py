"""A relay that cannot work is refused or reported with its reason, and costs no records."""

import json

from region import ALWAYS_RELAY, Region, assert_holds, producing

from harness import records
from harness.store import BUCKET, Directory
from runner.programs import attempt, binary, eventually

TOPIC = "orders"


def test_the_relay_is_refused_without_a_store():
    with Region() as region:
        assert_refused(region.cluster({}), "needs an object store")


def test_the_relay_is_refused_without_racks():
    with Region() as region:
        assert_refused(region.cluster_without_racks(Directory(region.directory).settings()), "at least two racks")


def assert_refused(cluster, reason):
    cluster.create_led_by(TOPIC, [0], {"klamm.relay": "none"})
    commands = ["topic create other -c", f"config set topic {TOPIC}", "config set broker default"]
    for command in commands:
        for mode in ["spare", "all"]:
            done = cluster.try_klamm(*command.split(), f"klamm.relay={mode}")
            assert done.returncode == 1 and reason in done.stderr, done
    broker = cluster.brokers[0]
    broker.kill()
    own = {"listeners": f"PLAINTEXT://{broker.address}", "log.dirs": broker.directory / "data", "klamm.relay": "all"}
    done = attempt(binary(), "serve", *(f"--set={name}={value}" for name, value in (broker.settings | own).items()))
    assert done.returncode != 0 and reason in done.stderr, done


def test_a_bucket_with_versioning_is_reported_and_gets_no_object():
    with Region() as region:
        bucket = region.zones_and_bucket()
        bucket.server.client.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
        note = assert_reported(region.cluster(bucket.settings() | ALWAYS_RELAY), "has versioning")
        assert bucket.counts()["put"] == 0, bucket.counts()
        return note


def test_versioning_that_is_turned_on_later_is_reported():
    with Region() as region:
        bucket = region.zones_and_bucket()
        cluster = region.cluster(bucket.settings() | ALWAYS_RELAY)
        cluster.create_led_by("earlier", [0], {"klamm.relay": "all"})
        with producing(cluster, "earlier", rate=100):
            eventually("the relay works", lambda: bucket.counts()["read_bytes"] > 100_000)
        bucket.server.client.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
        return assert_reported(cluster, "has versioning")


def test_a_directory_that_is_not_shared_is_reported():
    with Region() as region:
        cluster = region.cluster(ALWAYS_RELAY, lambda broker: {"klamm.relay.url": f"dir:{broker.directory}/own"})
        return assert_reported(cluster, "a directory has to be shared")


def assert_reported(cluster, reason):
    cluster.create_led_by(TOPIC, [0], {"klamm.relay": "all"})
    with producing(cluster, TOPIC, rate=100) as numbers:
        notes = eventually(f"a note says: {reason}", lambda: [note for note in cluster.relay_notes() if reason in note])
        eventually("both lanes are suspended", lambda: cluster.brokers[0].metric("klamm_relay_suspended") == 2)
        # A rolling restart must not wait for the store.
        cluster.wait_until_healthy()
    assert_holds(cluster, TOPIC, numbers)
    cluster.wait_until_replicas_are_equal(TOPIC)
    return notes[0]


def test_a_recovery_without_racks_keeps_the_topics_and_the_other_defaults():
    numbers = range(1000)
    with Region() as region:
        store = Directory(region.directory)
        old = region.cluster(store.settings() | ALWAYS_RELAY)
        old.klamm("config", "set", "broker", "default", "klamm.relay=all", "log.retention.ms=777000000")
        old.create("inheriting")
        old.create("choosing", klamm_relay="spare", max_message_bytes=2_000_000)
        old.klamm("topic", "create", "unarchived", "-c", "klamm.relay=all", "-c", "retention.ms=888000000")
        for topic in ["inheriting", "choosing"]:
            records.produce(old, topic, numbers, value=records.noise)
            old.wait_until_archived(topic, len(numbers))
        for text in ["777000000", "888000000"]:
            search = ["grep", "--recursive", "--quiet", text, store.directory]
            eventually("the settings are archived", lambda search=search: attempt(*search).returncode == 0)
        old.kill()

        new = region.cluster_without_racks(store.settings())
        new.klamm("recover")
        expected = {"log.retention.ms": "777000000"}
        eventually("only the other default is back", lambda: changed_settings(new, "broker", "default") == expected)
        assert changed_settings(new, "topic", "choosing")["max.message.bytes"] == "2000000"
        assert changed_settings(new, "topic", "unarchived")["retention.ms"] == "888000000"
        for topic in ["inheriting", "choosing"]:
            records.produce(new, topic, [len(numbers)], value=records.noise)
            assert_holds(new, topic, range(len(numbers) + 1))
        new.klamm("config", "set", "topic", "choosing", "retention.ms=999000000")


def changed_settings(cluster, kind, name):
    lines = cluster.klamm("config", "get", kind, name, "--output", "json").splitlines()
    return {setting["name"]: setting["value"] for setting in map(json.loads, lines)}
