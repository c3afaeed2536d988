"""A cluster that has lost all its disks is recovered from its archive, to which its old brokers cannot write."""

import datetime
import json
import time

from confluent_kafka import Consumer, TopicPartition

from harness import records
from runner.programs import eventually

BROKERS = 3
# Longest period whose records may be lost: the archive interval, and half a minute for uploads in progress.
LOSS_MAX = 1 + 30


def test_a_cluster_that_lost_all_disks_is_recovered_from_its_archive(world):
    count = world.either(30_000, 2_000_000)
    partitions = world.either(6, 48)
    store = world.bucket()
    old = world.cluster(store, BROKERS)
    old.create("orders", partitions, retention_ms=777_000_000, max_message_bytes=2_000_000)
    old.klamm("topic", "create", "plain", "--partitions", 4, "-c", "retention.ms=77000")
    records.produce(old, "orders", range(count), partitions, time_of=now)
    half = {partition: count // partitions // 2 + partition for partition in range(partitions)}
    offsets = [TopicPartition("orders", partition, offset) for partition, offset in half.items()]
    billing(old).commit(offsets=offsets, asynchronous=False)
    topics = described(old)
    old.wait_until_archived("orders", count)
    # Keep producing until the end, so that the last records are not archived.
    produced, until = count, time.monotonic() + 5
    while time.monotonic() < until:
        records.produce(old, "orders", range(produced, produced + partitions), partitions, time_of=now)
        produced += partitions
    archived = {partition["partition"]: partition["log"]["end"] for partition in old.status("orders")}
    old.kill()
    ended = time.time()

    new = world.cluster(store, BROKERS)
    began = time.monotonic()
    report = [json.loads(line) for line in new.klamm("recover", "--output", "json").splitlines()]
    took = time.monotonic() - began
    said = {row["partition"]: row for row in report if row["topic"] == "orders"}
    loss = ended - min(seconds(row["newest"]) for row in said.values())
    assert loss < LOSS_MAX, f"{loss:.0f} s are lost"
    for partition, row in said.items():
        assert row["end"] >= archived[partition], f"{archived[partition]} of {partition} were archived: {row}"
        read = records.consume(new, "orders", partition, row["end"])
        expected = [records.value(number) for number in range(partition, produced, partitions)[: row["end"]]]
        same = records.digest(message.value().decode() for message in read) == records.digest(expected)
        assert same, f"orders-{partition} has other records than before"
        assert read[-1].timestamp()[1] / 1000 == seconds(row["newest"]), f"the last record has another time: {row}"
    eventually("topics are as they were", lambda: described(new) == topics)
    goes_on = first_offsets(new, partitions)
    assert goes_on == half, f"the group continues at {goes_on}, not at {half}"

    keep_out(world, store, old, new, partitions)
    back = sum(row["end"] for row in said.values())
    return (
        f"{back} of {produced} records are back after {took:.1f} s, all but those of the last {loss:.1f} s; "
        "the old brokers write nothing there"
    )


def keep_out(world, store, old, new, partitions):
    """Starts the old brokers with their disks, and checks that they accept records but cannot archive them."""
    duckdb = world.duckdb(new, store, "orders")
    before = duckdb.files("log/**")
    for broker in old.brokers:
        broker.start()
    old.leader("orders")
    records.produce(old, "orders", range(10 * partitions), partitions)
    eventually(
        "they say why", lambda: old.klamm("tier", "status").count("the archive belongs to another cluster") == BROKERS
    )
    # Several times the archive interval.
    time.sleep(5)
    added = set(duckdb.files("log/**")) - set(before)
    assert not added, f"the old brokers have written {added}"
    end = sum(partition["log_end"] for partition in new.status("orders"))
    records.produce(new, "orders", range(10 * partitions), partitions)
    new.wait_until_archived("orders", end + 10 * partitions)
    new.klamm("archive", "verify", "orders")
    one = ["--admin", f"127.0.0.1:{new.brokers[0].admin_port}"]
    eventually(
        "a broker says what it left out",
        lambda: "because other brokers lead them" in new.try_klamm("archive", "verify", "orders", *one).stderr,
    )


def described(cluster):
    """Returns the topics with their settings and the number of in-sync replicas of each partition."""
    told = cluster.klamm("topic", "describe", "orders", "plain", "--output", "json").splitlines()
    topics = map(json.loads, told)
    return [(topic["topic"], [len(of["isr"]) for of in topic["partitions"]], topic["configs"]) for topic in topics]


def billing(cluster):
    """Creates a consumer in a group."""
    addresses = {"bootstrap.servers": cluster.addresses, "log_level": records.QUIET}
    return Consumer(addresses | {"group.id": "billing", "auto.offset.reset": "error", "enable.auto.commit": False})


def first_offsets(cluster, partitions):
    """Returns the offset at which the group's consumer begins in each partition."""
    consumer, first = billing(cluster), {}
    consumer.subscribe(["orders"])

    def has_all():
        for message in consumer.consume(10_000, 1):
            assert not message.error(), str(message.error())
            first.setdefault(message.partition(), message.offset())
        return len(first) == partitions

    eventually("the group reads all partitions", has_all)
    consumer.close()
    return dict(sorted(first.items()))


def now(_=None):
    return int(time.time() * 1000)


def seconds(text):
    return datetime.datetime.fromisoformat(text).timestamp()
