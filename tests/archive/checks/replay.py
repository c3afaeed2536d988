"""A replay copies each record of the last hour exactly once, although its broker is killed twice."""

import datetime
import json

from harness import records
from runner.programs import eventually

PARTITIONS = 3
HOUR = 3_600_000
# Timestamps are out of order by up to this many milliseconds, so the hour does not correspond to a range of offsets.
DISORDER = 300_000
ROWS = (
    "SELECT concat_ws('|', kafka_partition, epoch_ms(kafka_timestamp), decode(kafka_key), value, "
    "list_transform(kafka_headers[:-4], lambda header: header.key || '=' || decode(header.value))) "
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


def copied(cluster):
    return sum(partition["log_end"] for partition in cluster.status("again"))


def line(number, time):
    partition = number % PARTITIONS
    return f"{partition}|{time}|{records.key(number)}|{records.value(number)}|['a={number}', 'a=again']"


def text(time):
    return datetime.datetime.fromtimestamp(time / 1000, datetime.UTC).isoformat(timespec="milliseconds")
