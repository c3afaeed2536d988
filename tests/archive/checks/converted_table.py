"""A table in folders becomes an Iceberg table, in which each row has its own day."""

import contextlib
import json
import time

from pyiceberg.exceptions import NoSuchTableError

from bed import lake
from runner.programs import eventually

DAYS = 5
DAY_MS = 24 * 60 * 60 * 1000


def test_each_row_of_a_file_with_several_days_gets_its_own_day(world):
    store = world.shared_directory()
    cluster = world.cluster(store)
    # The folders do not separate days.
    cluster.create("orders", klamm_table_enable="true", klamm_table_flush_ms=1000, klamm_table_prefix="orders/")
    now_ms = int(time.time() * 1000)
    lines = [json.dumps({"value": json.dumps({"id": day}), "timestamp": now_ms - day * DAY_MS}) for day in range(DAYS)]
    cluster.klamm("produce", "orders", "--format", "json", stdin="\n".join(lines) + "\n")
    cluster.wait_for_rows("orders", DAYS)
    cluster.klamm("config", "set", "topic", "orders", "klamm.table.format=iceberg")

    def rows(**scan):
        return lake.served(cluster, store).load_table("klamm.orders").scan(**scan).to_arrow().to_pylist()

    def has_rows():
        with contextlib.suppress(NoSuchTableError):
            return len(rows()) == DAYS

    eventually("the table has the rows", has_rows)
    for row in rows():
        day = row["kafka_timestamp"].date()
        assert row["dt"] == day, row
        assert rows(row_filter=f"dt = '{day}'") == [row]
    query = "SELECT count(DISTINCT dt) FROM {table}"
    assert world.duckdb(cluster, store, "orders").one(query) == (DAYS,)
    cluster.klamm("archive", "verify", "orders")
    return f"{DAYS} rows of one file have {DAYS} days"
