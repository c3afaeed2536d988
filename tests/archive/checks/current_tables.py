"""Tables that change after their rows were written: the current table, expiry, and a JSON schema that is extended."""

import json
import time

from bed import lake
from runner.programs import eventually

DAY_MS = 86_400_000


def test_a_table_gets_a_current_table_loses_old_days_and_follows_its_json(world):
    store = world.shared_directory()
    cluster = world.cluster(store)
    duckdb = world.duckdb(cluster, store, "users")
    cluster.create("users", 2, retention_ms=-1)
    send(cluster, {f"user-{number}": {"userId": number, "score": 0} for number in range(10)}, days_ago=9)
    cluster.klamm("table", "create", "users", "--flush", "1s")
    cluster.wait_for_rows("users", 10)

    cluster.klamm(
        "config", "set", "topic", "users", "klamm.table.current.enable=true", f"klamm.table.retention.ms={DAY_MS}"
    )
    send(cluster, {"user-0": None, "user-1": {"userID": 1, "score": 7}, None: {"userId": 99}})
    expected = {1: 7} | dict.fromkeys(range(2, 10), 0)
    wait_for_scores(cluster, store, expected)
    eventually("the old day has expired", lambda: duckdb.one("SELECT count(*) FROM {table}") == (2,))
    assert duckdb.rows("SELECT error_code FROM {table}", errors=True) == [("no_key",)]
    assert duckdb.define("--current").strip('"') == "users_current"
    assert dict(duckdb.ask("SELECT userid, score FROM users_current")) == expected
    cluster.klamm("archive", "verify", "users")

    # Only the current table still has this row.
    cluster.klamm("erase", "users", "--key", "user-5", "--yes")
    del expected[5]
    wait_for_scores(cluster, store, expected)
    assert duckdb.one(
        "SELECT count(*) FROM read_parquet('{archive}/**/*.parquet', union_by_name = true) WHERE kafka_key = 'user-5'"
    ) == (0,)

    send(cluster, {"user-2": {"userId": 2, "score": 1.5, "city": "Ulm"}})
    lake.wait_for_trouble(cluster, "users", "went to _rest: city (1), score (1)")
    assert cluster.brokers[0].metric('klamm_table_rest_values{topic="users",field="score"}') == 1
    assert "city" in cluster.klamm("table", "evolve", "users", "--apply")
    assert "need no other schema" in cluster.klamm("table", "evolve", "users")
    cluster.klamm("table", "rebuild", "users", "--yes")
    wait_for_scores(cluster, store, expected | {2: 1.5})
    assert "_rest" not in cluster.klamm("archive", "status", "users")


def send(cluster, values, days_ago=0):
    timestamp = int(time.time() * 1000) - days_ago * DAY_MS
    lines = (json.dumps({"key": key, "value": value, "timestamp": timestamp}) for key, value in values.items())
    cluster.klamm("produce", "users", "--format", "json", stdin="".join(f"{line}\n" for line in lines))


def wait_for_scores(cluster, store, expected):
    def scores():
        rows = lake.served(cluster, store).load_table("klamm.users_current").scan().to_arrow().to_pylist()
        return sorted((row["userid"], row["score"]) for row in rows)

    eventually(f"the current table has the scores {expected}", lambda: scores() == sorted(expected.items()))
