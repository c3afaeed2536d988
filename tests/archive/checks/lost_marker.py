"""A restored topic continues after the abort markers that its archive knows of, but does not have."""

from confluent_kafka import Producer

from harness import records
from runner.programs import eventually

# The aborted record has offset 0, the record of the open transaction 1, and the marker 2.
MARKER_OFFSET = 2


def test_new_records_follow_an_abort_marker_that_is_lost(world):
    store = world.shared_directory()
    cluster = world.cluster(store)
    cluster.create("orders")
    aborting = producer(cluster, "aborting")
    waiting = producer(cluster, "waiting")
    begin(aborting, 0)
    # The archive ends where this open transaction begins.
    begin(waiting, 1)
    aborting.abort_transaction()
    cluster.wait_until_archived("orders", 1)
    topic_list = store.directory / "cluster/topics.json"
    eventually("the topic is listed", lambda: topic_list.exists() and "orders" in topic_list.read_text())
    cluster.klamm("topic", "delete", "orders")
    waiting.abort_transaction()
    eventually("the topic is restored", lambda: cluster.try_klamm("undelete", "orders").returncode == 0)

    # Below the marker's offset, tables and compaction would take a record of that producer for aborted.
    (status,) = eventually("the partition has a leader", lambda: cluster.status("orders"))
    assert status["log_end"] > MARKER_OFFSET, status
    return f"the log continues at offset {status['log_end']}"


def producer(cluster, name):
    created = Producer({"bootstrap.servers": cluster.addresses, "transactional.id": name, "log_level": records.QUIET})
    created.init_transactions()
    return created


def begin(transactional, number):
    transactional.begin_transaction()
    transactional.produce("orders", key=records.key(number), value=records.value(number))
    transactional.flush()
