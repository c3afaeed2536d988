"""An archive that is switched off is deleted. Switched on again, it has all records that the disks have."""

from harness import records
from runner.programs import eventually

SWITCH = ["config", "set", "topic", "orders"]


def test_an_archive_is_deleted_when_switched_off_and_refilled_when_switched_on(world):
    store = world.shared_directory()
    settings = {"klamm_archive_delete_delay_ms": 1000, "log_retention_check_interval_ms": 500}
    # On a machine whose disk is 80 % full, the brokers would delete archived segments early.
    settings |= {f"klamm_archive_disk_{limit}_percent": 100 for limit in ["tight", "slow", "full"]}
    cluster = world.cluster(store, size=3, **settings)
    cluster.create("orders", klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "orders", range(10))
    cluster.wait_until_caught_up("orders")
    objects = list(world.directory.glob("archive/log/**/*.log"))
    assert objects
    cluster.klamm(
        *SWITCH, "klamm.table.enable=false", "remote.storage.enable=false", "remote.log.delete.on.disable=true"
    )
    records.produce(cluster, "orders", range(10, 20))
    eventually("the objects are deleted", lambda: not any(it.exists() for it in objects))

    cluster.klamm(*SWITCH, "klamm.table.enable=true", "remote.storage.enable=true")
    records.produce(cluster, "orders", range(20, 30))
    cluster.wait_for_rows("orders", 30)
    cluster.wait_until_archived("orders", 30)
    rows = world.duckdb(cluster, store, "orders").one("SELECT count(*), count(DISTINCT kafka_offset) FROM {table}")
    assert rows == (30, 30), rows
    erasure_keeps_what_only_disks_have(cluster)
    cluster.kill()
    recovered = world.cluster(store, size=3)
    recovered.klamm("recover")
    assert [it.offset() for it in records.consume_all(recovered, "orders")] == list(range(30))
    return "30 records after the loss of all disks"


def erasure_keeps_what_only_disks_have(cluster):
    # The retention removes the first object, but not the segment that has the same records.
    cluster.create("short", retention_bytes=1)
    for end in [10, 20]:
        records.produce(cluster, "short", range(end - 10, end))
        cluster.wait_until_archived("short", end)
    eventually("objects expire", lambda: '"start":10' in cluster.klamm("archive", "verify", "short", "-o", "json"))
    # With a higher limit, these records count again.
    cluster.klamm("config", "set", "topic", "short", "retention.bytes=-1")
    assert "only on the disks" in cluster.try_klamm("erase", "short", "--key", "key-15", "--yes").stderr
    assert len(records.consume_all(cluster, "short")) == 20
    cluster.klamm("config", "set", "topic", "short", "retention.bytes=1")
    cluster.klamm("erase", "short", "--key", "key-15", "--yes")
