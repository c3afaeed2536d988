"""The archive of a compacted topic shrinks, its table has a view of each key's latest value, and a recovery restores
these values."""

import contextlib

from confluent_kafka import Producer

from bed import lake
from harness import records
from runner.programs import eventually

KEYS, ROUNDS = 100, 30
DELETED = range(0, KEYS, 10)


def test_the_archive_shrinks_and_keeps_the_latest_value_of_each_key(world):
    store = world.shared_directory()
    old = world.cluster(store, size=3, klamm_archive_delete_delay_ms=1000, log_cleaner_backoff_ms=200)
    compacted = {"cleanup_policy": "compact", "segment_ms": 500, "min_cleanable_dirty_ratio": 0.01}
    old.create("accounts", 1, klamm_table_key_format="text", **compacted, **lake.ICEBERG)
    producer = Producer({"bootstrap.servers": old.addresses, "log_level": records.QUIET})
    for turn in range(ROUNDS):
        for key in range(KEYS):
            producer.produce("accounts", f'{{"turn": {turn}}}', str(key))
        assert producer.flush(60) == 0
        if turn % 10 == 9:
            old.wait_until_caught_up("accounts")
    for key in DELETED:
        producer.produce("accounts", None, str(key))
    assert producer.flush(60) == 0
    old.wait_until_caught_up("accounts")
    expected = {str(key): f'{{"turn": {ROUNDS - 1}}}' for key in range(KEYS) if key not in DELETED}

    duckdb = world.duckdb(old, store, "accounts")
    duckdb.ask(old.klamm("table", "ddl", "accounts", "--engine", "duckdb", "--latest"))
    assert dict(duckdb.ask("SELECT kafka_key, value FROM accounts_latest")) == expected
    assert duckdb.one("SELECT count(*) FROM {table}") == (KEYS * ROUNDS + len(DELETED),)

    def is_compacted():
        with contextlib.suppress(FileNotFoundError):
            return sum(file.stat().st_size for file in store.directory.glob("log/**/*.log")) < 2 * KEYS * 30

    eventually("the archive is compacted", is_compacted)
    old.klamm("archive", "verify", "accounts")
    old.kill()

    new = world.cluster(store, size=3)
    new.klamm("recover")
    read = records.consume_all(new, "accounts")
    state = {message.key().decode(): message.value() for message in read}
    assert {key: value.decode() for key, value in state.items() if value} == expected
    assert len(read) <= 2 * KEYS
    return f"{len(read)} of {KEYS * ROUNDS} records restore the latest values"
