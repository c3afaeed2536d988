"""A replay copies each record exactly once, although its broker is killed, or refuses to continue."""

import datetime
import json

from confluent_kafka import Producer

from harness import records
from runner.programs import eventually

PARTITIONS = 3
HOUR = 3_600_000
# Timestamps are out of order by up to this many milliseconds, so the hour does not correspond to a range of offsets.
DISORDER = 300_000
ROWS = (
    "SELECT concat_ws('|', kafka_partition, epoch_ms(kafka_timestamp), decode(kafka_key), value, "
    "list_transform(kafka_headers[:-5], lambda header: header.key || '=' || decode(header.value))::VARCHAR) "
    "FROM {table} ORDER BY kafka_partition, kafka_offset"
)


def test_each_record_is_copied_once_despite_kills(world):
    count = world.either(20_000, 1_000_000)
    rate = world.either(2_000, 10_000)

    def time_of(number):
        """Spreads the records over two hours, of which the second one is replayed."""
        return records.BEGINNING - HOUR + number * 2 * HOUR // count + number * 7919 % DISORDER

    store = world.bucket()
    cluster = world.cluster(store)
    cluster.create("orders", PARTITIONS)
    cluster.create("again", PARTITIONS, klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "orders", range(count), PARTITIONS, time_of=time_of)

    hour = ["--from", text(records.BEGINNING), "--until", text(records.BEGINNING + HOUR)]
    replay = ["orders", "--to", "again", "--name", "last-hour", *hour, "--rate", rate]
    counted = cluster.klamm("replay", "run", *replay, "--dry-run", "--output", "json")
    predicted = sum(json.loads(line)["records"] for line in counted.splitlines())
    for share in [0.3, 0.6]:
        cluster.klamm("replay", "create", *replay)
        eventually(f"{share:.0%} are copied", lambda share=share: copied(cluster) > predicted * share, 300)
        cluster.kill()
        cluster.brokers[0].start()
    cluster.klamm("replay", "create", *replay)
    cluster.klamm("replay", "status", "last-hour", "--follow")
    cluster.klamm("replay", "create", *replay)

    there = copied(cluster)
    cluster.wait_for_rows("again", there)
    hour = range(records.BEGINNING, records.BEGINNING + HOUR)
    expected = [number for number in range(count) if time_of(number) in hour]
    assert predicted == there == len(expected), f"{predicted} predicted, {there} copied, {len(expected)} expected"
    expected.sort(key=lambda number: number % PARTITIONS)
    rows = [row for (row,) in world.duckdb(cluster, store, "again").rows(ROWS)]
    lines = [line(number, time_of(number)) for number in expected]
    assert records.digest(rows) == records.digest(lines), f"the first of {len(rows)} is {rows[0]}, not {lines[0]}"
    return f"{there} of {count} records, as predicted, each once with its time, key and headers"


def test_an_open_transaction_in_the_target_hides_no_copy(world):
    cluster = world.cluster(world.shared_directory())
    cluster.create("orders")
    cluster.create("again")
    records.produce(cluster, "orders", range(20))
    other = Producer({"bootstrap.servers": cluster.addresses, "transactional.id": "other", "log_level": records.QUIET})
    other.init_transactions()
    other.begin_transaction()
    other.produce("again", value="open")
    other.flush()
    for _ in range(2):
        cluster.klamm("replay", "run", "orders", "--to", "again", "--name", "twice")
    other.abort_transaction()
    assert len(records.consume_all(cluster, "again")) == 20
    return "the second run finds the copies of the first"


def test_a_replay_does_not_continue_at_offsets_that_are_used_again(world):
    store = world.shared_directory()
    cluster = world.cluster(store)
    cluster.create("orders")
    cluster.create("again")
    records.produce(cluster, "orders", range(10))
    cluster.wait_until_archived("orders", 10)
    topic_list = store.directory / "cluster/topics.json"
    eventually("the topic is listed", lambda: topic_list.exists() and "orders" in topic_list.read_text())
    cluster.klamm("config", "set", "broker", cluster.told()[0]["broker"], f"klamm.archive.interval.ms={HOUR}")
    records.produce(cluster, "orders", range(10, 20))
    replay = ["replay", "run", "orders", "--to", "again", "--name", "before"]
    cluster.klamm(*replay)
    cluster.klamm("topic", "delete", "orders")
    eventually("the topic is restored", lambda: cluster.try_klamm("undelete", "orders").returncode == 0)

    # At first the log ends before the last original. Then another record has its offset.
    for numbers in [range(100, 105), range(105, 115)]:
        records.produce(cluster, "orders", numbers)
        refusal = cluster.try_klamm(*replay)
        assert refusal.returncode == 1 and "from offset 19" in refusal.stderr, refusal.stderr
    return "the replay is refused after the topic has lost its last ten records"


def copied(cluster):
    return sum(partition["log_end"] for partition in cluster.status("again"))


def line(number, time):
    partition = number % PARTITIONS
    return f"{partition}|{time}|{records.key(number)}|{records.value(number)}|['a={number}', 'a=again']"


def text(time):
    return datetime.datetime.fromtimestamp(time / 1000, datetime.UTC).isoformat(timespec="milliseconds")
