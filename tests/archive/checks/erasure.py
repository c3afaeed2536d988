"""Erased records are gone from every file of three brokers and their archive, and all other records stay."""

from confluent_kafka import TopicPartition

from bed import lake, release, traces
from harness import records
from harness.store import BUCKET
from runner.programs import eventually

PARTITIONS = 3
COUNT = 6000
# `records.key` repeats after 1,000 records.
KEY, BY_KEY = "key-123", range(123, COUNT, 1000)
BY_OFFSET = [30, COUNT - 1]
ERASED = {*BY_KEY, *BY_OFFSET}


def value(number):
    return f'{{"id": {number}, "text": "{"private" if number in ERASED else "public"}"}}'


def test_erased_records_are_gone_from_every_file(world):
    store = world.shared_directory()
    cluster = world.cluster(store, size=3)
    for topic, table in [("iceberg", lake.ICEBERG), ("folders", lake.ICEBERG | {"klamm_table_format": "files"})]:
        cluster.create(topic, PARTITIONS, **table)
        records.produce(cluster, topic, range(COUNT // 2), PARTITIONS, value)
        cluster.wait_until_caught_up(topic)
        # The rest may still be only on the disks.
        records.produce(cluster, topic, range(COUNT // 2, COUNT), PARTITIONS, value)
        assert files_with_erased(world)
        erase(cluster, topic)
        eventually("no file has the records", lambda: not files_with_erased(world), 20)
        records.produce(cluster, topic, range(COUNT, COUNT + 30), PARTITIONS, value)
        cluster.wait_until_caught_up(topic)
        has_the_others(world, cluster, store, topic)
    cluster.klamm("topic", "create", "plain")
    assert "archived topic" in cluster.try_klamm("erase", "plain", "--key", KEY, "--yes").stderr

    cluster.kill()
    recovered = world.cluster(store, size=3)
    recovered.klamm("recover")
    has_the_others(world, recovered, store, "iceberg")
    recovered.klamm("topic", "delete", "folders")
    eventually("the topic is restored", lambda: recovered.try_klamm("undelete", "folders").returncode == 0)
    has_the_others(world, recovered, store, "folders")
    assert not files_with_erased(world)
    of_deleted_records(world)
    of_deleted_topic(world)
    reports_versions(world)
    return f"{len(ERASED)} records are gone from two topics, also after a recovery"


def of_deleted_records(world):
    """Their segment stays, because it has later records, too."""
    cluster = world.cluster(world.shared_directory("shortened"))
    cluster.create("short")
    records.produce(cluster, "short", range(100, 200), value=value)
    cluster.wait_until_archived("short", 100)
    admin = release.client(cluster)
    for deletion in admin.delete_records([TopicPartition("short", 0, 50)]).values():
        deletion.result()
    cluster.klamm("erase", "short", "--key", KEY, "--yes")
    eventually("no file has the record", lambda: not files_with_erased(world), 20)


def of_deleted_topic(world):
    store = world.shared_directory("deleted")
    cluster = world.cluster(store)
    cluster.create("gone", **lake.ICEBERG)
    records.produce(cluster, "gone", range(200), value=value)
    cluster.wait_until_caught_up("gone")
    location = lake.served(cluster, store).load_table("klamm.gone").location()
    cluster.klamm("topic", "delete", "gone")
    done = cluster.try_klamm("erase", "gone", "--key", KEY, "--yes")
    assert done.returncode != 0 and "klamm undelete gone" in done.stderr, done

    cluster.create("gone")
    topic_id = location.split("/")[-2]
    assert f"--deleted-id {topic_id}" in cluster.try_klamm("erase", "gone", "--key", KEY, "--yes").stderr
    cluster.try_klamm("erase", "gone", "--deleted-id", topic_id, "--offsets", "-", "--yes", stdin="0,30\n")
    assert not traces.files_with(["private"], store.directory / "iceberg")
    assert world.duckdb(cluster, store, "gone").ask(f"SELECT count(*) FROM iceberg_scan('{location}')") == [(198,)]
    assert "there is no topic" in cluster.try_klamm("erase", "never", "--key", KEY, "--yes").stderr


def reports_versions(world):
    store = world.bucket()
    store.client.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    cluster = world.cluster(store)
    cluster.create("orders")
    records.produce(cluster, "orders", range(200))
    cluster.wait_until_archived("orders", 200)
    done = cluster.try_klamm("erase", "orders", "--key", KEY, "--yes")
    assert done.returncode != 0 and "the bucket has versioning" in done.stderr, done
    assert len(records.consume_all(cluster, "orders")) == 199


def erase(cluster, topic):
    listed = "kafka_partition,kafka_offset\n" + "".join(f"{it % PARTITIONS},{it // PARTITIONS}\n" for it in BY_OFFSET)
    words = ["erase", topic, "--key", KEY, "--offsets", "-"]
    assert "RECORDS" in cluster.klamm(*words, "--dry-run", stdin=listed)
    assert "add --yes" in cluster.try_klamm(*words, stdin=listed).stderr
    first, second, _ = (broker.admin_port for broker in cluster.brokers)
    first_twice = f"127.0.0.1:{first},localhost:{first},127.0.0.1:{second}"
    refused = cluster.try_klamm(*words, "--yes", "--admin", first_twice, stdin=listed)
    assert "none of the admin ports belongs to broker" in refused.stderr, refused
    assert "Erased" in cluster.klamm(*words, "--yes", stdin=listed)
    again = cluster.try_klamm(*words, "--yes", stdin=listed)
    assert again.returncode == 0 and "has no such records" in again.stdout + again.stderr, again


def files_with_erased(world):
    return traces.files_with(["private"], world.directory)


def has_the_others(world, cluster, store, topic):
    kept = sorted(set(range(COUNT + 30)) - ERASED)
    for partition in range(PARTITIONS):
        expected = [value(number) for number in kept if number % PARTITIONS == partition]
        read = records.consume(cluster, topic, partition, len(expected))
        assert [message.value().decode() for message in read] == expected
    rows = world.duckdb(cluster, store, topic).rows("SELECT (value->>'id')::BIGINT FROM {table} ORDER BY ALL")
    lake.assert_same([number for (number,) in rows], kept, "DuckDB")
    eventually("the archive is whole", lambda: cluster.try_klamm("archive", "verify", topic).returncode == 0)
