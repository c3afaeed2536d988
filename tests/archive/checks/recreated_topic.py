"""After a topic was deleted and created again with the same name, neither table contains records of the other topic."""

from harness import records

PARTITIONS = 3

# Examines every table that has existed, identified by the topic ID in its files' names.
TABLES = """
WITH records AS (
    SELECT *, (value->>'life')::INT AS life, (value->>'id')::BIGINT AS id, split(filename, '/')[-4] AS topic
    FROM read_parquet('{{archive}}/tables/orders/**/*.parquet', filename = true)
)
SELECT min(life), max(life), count(*), count(DISTINCT id), count_if(id <> kafka_offset * {partitions} + kafka_partition)
FROM records GROUP BY topic ORDER BY min(life)
"""


def test_topics_with_the_same_name_have_separate_tables(world):
    lives, count = world.either((4, 6000), (20, 60_000))
    last, half = lives - 1, count // 2
    store = world.bucket()
    cluster = world.cluster(store)
    for life in range(lives):
        cluster.create("orders", PARTITIONS, klamm_table_enable="true", klamm_table_flush_ms=1000)
        write(cluster, life, range(half))
        cluster.wait_for_rows("orders", half)
        write(cluster, life, range(half, count))
        # In every other round, delete the topic while these records are being written to the table.
        if life % 2 == 1:
            cluster.wait_for_rows("orders", count)
        if life != last:
            cluster.klamm("topic", "delete", "orders")
    for partition in range(PARTITIONS):
        expected = [value(last, number) for number in range(partition, count, PARTITIONS)]
        read = records.consume(cluster, "orders", partition, len(expected))
        assert [message.value().decode() for message in read] == expected, f"orders-{partition} has other records"
    duckdb = world.duckdb(cluster, store, "orders")
    seen = duckdb.one(f"SELECT count(*), count_if((value->>'life')::INT = {last}) FROM {{table}}")
    assert seen == (count, count), f"of {count} records of the last topic its table has {seen}"
    tables = duckdb.rows(TABLES.format(partitions=PARTITIONS))
    assert len(tables) == lives, f"{len(tables)} tables of {lives} topics"
    for life, (first, latest, rows, ids, misplaced) in enumerate(tables):
        is_whole = half <= rows <= count if life % 2 == 0 else rows == count
        assert first == latest == life and rows == ids and is_whole and not misplaced, f"tables: {tables}"
    sizes = sorted(rows for _, _, rows, _, _ in tables)
    return f"{lives} topics of one name, each with a table of its own records alone: {sizes[0]} to {sizes[-1]} rows"


def write(cluster, life, numbers):
    records.produce(cluster, "orders", numbers, PARTITIONS, value=lambda number: value(life, number))


def value(life, number):
    return f'{{"life": {life}, "id": {number}}}'
