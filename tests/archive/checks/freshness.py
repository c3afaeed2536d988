"""The metric `klamm_table_freshness_seconds` agrees with the age of the newest row in DuckDB to within 2 seconds."""

import time

from bed.load import Load

PARTITIONS = 2
RATE = 1000
FLUSH_MS = 5000


def test_the_metric_matches_the_age_of_the_newest_row(world):
    seconds, away = world.either((12, 8), (120, 45))
    store = world.bucket()
    cluster = world.cluster(store)
    cluster.create(
        "orders", PARTITIONS, klamm_table_enable="true", klamm_table_value_format="raw", klamm_table_flush_ms=FLUSH_MS
    )
    load = Load(cluster, "orders", RATE, 100, PARTITIONS)
    cluster.wait_for_rows("orders", PARTITIONS)
    duckdb = world.duckdb(cluster, store, "orders")
    table = duckdb.define()
    usual = [look(cluster, duckdb, table) for _ in during(seconds)]
    store.proxy.set_enabled(False)
    alone = [look(cluster, duckdb, table) for _ in during(away)]
    store.proxy.set_enabled(True)
    load.stop()
    difference = max(abs(said - true) for said, true in usual + alone)
    oldest, alone = max(true for _, true in usual), max(true for _, true in alone)
    assert difference <= 2, f"{difference:.1f} s between the metric and the table, at {oldest:.1f} s and {alone:.1f} s"
    return (
        f"{difference:.1f} s between the metric and the table, whose newest row was {oldest:.1f} s old at most, "
        f"and {alone:.1f} s after {away} s without a store"
    )


def during(seconds):
    """Yields repeatedly for this time."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        yield
        time.sleep(0.2)


def look(cluster, duckdb, table):
    """Returns the age according to the metric and the real age, in seconds."""
    before, now = metric(cluster), time.time()
    newest = f"SELECT max(epoch_ms(kafka_timestamp)) AS newest FROM {table} GROUP BY kafka_partition"
    ((newest,),) = duckdb.ask(f"SELECT min(newest) FROM ({newest})")
    true = now - newest / 1000
    # New rows may have arrived during the query.
    return min(before, metric(cluster), key=lambda said: abs(said - true)), true


def metric(cluster):
    return cluster.brokers[0].metric("klamm_table_freshness_seconds")
