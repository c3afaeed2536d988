"""After a recovery is undone, the records of the other cluster do not return, and an erasure finds their rows."""

import json

from bed import lake, traces
from harness import records
from runner.programs import eventually

TABLES = {"iceberg": lake.ICEBERG, "folders": lake.ICEBERG | {"klamm_table_format": "files"}}
COUNT = 20
# With two partitions, one is beyond the end of the first, and one in a partition that the topic loses again.
ABANDONED = [101, 102]


def test_an_erasure_finds_the_rows_of_an_undone_recovery(world):
    store = world.shared_directory()
    production = world.cluster(store)
    for topic, table in TABLES.items():
        production.create(topic, **table)
        records.produce(production, topic, range(COUNT))
        production.wait_until_caught_up(topic)
    topic_list = store.directory / "cluster/topics.json"
    eventually("the topics are listed", lambda: all(f'"{topic}"' in topic_list.read_text() for topic in TABLES))
    production.kill()

    other = world.cluster(store)
    other.recover()
    for topic in TABLES:
        other.klamm("topic", "partitions", topic, 2)
        records.produce(other, topic, ABANDONED, 2, value=lambda _number: '{"text": "private"}')
        other.wait_for_rows(topic, COUNT + len(ABANDONED))
    eventually("the partitions are listed", lambda: topic_list.read_text().count('"partitions":2') == len(TABLES))
    other.kill()

    production.brokers[0].start()
    undo = ["recover", "--keep-disks", "--accept-loss", "--force"]
    eventually("the recovery is undone", lambda: production.try_klamm(*undo).returncode == 0)
    eventually("the rows have left the Iceberg table", lambda: row_count(production, store, "iceberg") == COUNT)
    assert traces.files_with(["private"], store.directory)
    keys = [word for number in ABANDONED for word in ("--key", records.key(number))]
    for topic in TABLES:
        production.klamm("erase", topic, *keys, "--yes")
        production.klamm("archive", "verify", topic)
    assert not traces.files_with(["private"], store.directory)
    return "no file of either table has the rows"


def test_a_repeated_undo_leaves_nothing_of_the_other_cluster(world):
    store = world.shared_directory()
    production = world.cluster(store)
    production.create("orders", **lake.ICEBERG)
    production.klamm("topic", "create", "plain")
    records.produce(production, "orders", range(COUNT))
    production.wait_until_caught_up("orders")
    topic_list = store.directory / "cluster/topics.json"
    eventually("the topics are listed", lambda: '"plain"' in topic_list.read_text())
    production.kill()

    other = world.cluster(store)
    other.recover()
    other.klamm("config", "set", "topic", "plain", "remote.storage.enable=true")
    records.produce(other, "plain", range(COUNT), value=lambda _number: "private")
    other.wait_until_archived("plain", COUNT)
    other.klamm("topic", "partitions", "orders", 2)
    records.produce(other, "orders", ABANDONED, 2)
    other.wait_for_rows("orders", COUNT + len(ABANDONED))
    eventually("the partition is listed", lambda: '"partitions":2' in topic_list.read_text())
    other.kill()

    # The first order takes the archive back, but cannot read the table.
    (hint,) = store.directory.glob("iceberg/orders/*/rows/metadata/version-hint.text")
    version = hint.read_bytes()
    hint.write_text("missing")
    production.brokers[0].start()
    undo = ["recover", "--keep-disks", "--accept-loss", "--force"]
    eventually("the archive is taken back", lambda: production.try_klamm(*undo).returncode == 0)
    eventually("the list is replaced", lambda: '"partitions":2' not in topic_list.read_text())
    hint.write_bytes(version)
    production.klamm(*undo)
    eventually("the table has only its own rows", lambda: row_count(production, store, "orders") == COUNT)
    assert not traces.files_with(["private"], store.directory)
    return "neither the added partition nor the topic that only the other cluster has archived is left"


def test_archiving_waits_until_an_unfinished_undo_is_repeated(world):
    store = world.shared_directory()
    production = world.cluster(store)
    production.create("orders")
    records.produce(production, "orders", range(COUNT))
    production.wait_until_caught_up("orders")
    (head,) = eventually("the manifest exists", lambda: list(store.directory.rglob("head.json")))
    production.kill()
    other = world.cluster(store)
    other.recover()
    eventually("the manifest is replaced", lambda: json.loads(head.read_text())["leader_epoch"] > 1000)
    other.kill()
    foreign_head = head.read_bytes()

    production.brokers[0].start()
    undo = ["recover", "--keep-disks", "--accept-loss", "--force"]
    eventually("the recovery is undone", lambda: production.try_klamm(*undo).returncode == 0)
    records.produce(production, "orders", range(COUNT, 2 * COUNT))
    production.wait_until_caught_up("orders")
    # This is what a restart leaves if it comes before the leader has deleted the last foreign object.
    production.kill()
    head.write_bytes(foreign_head)
    production.brokers[0].start()

    records.produce(production, "orders", range(2 * COUNT, 3 * COUNT))
    eventually("the status asks for the order", lambda: "by repeating" in str(production.status("orders")))
    production.klamm(*undo)
    production.wait_until_archived("orders", 3 * COUNT)
    production.klamm("archive", "verify", "orders")
    return "the leader archives again after the second order"


def row_count(cluster, store, topic):
    return len(lake.served(cluster, store).load_table(f"klamm.{topic}").scan().to_arrow())
