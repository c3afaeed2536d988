"""An erasure also finds the rows that an undone recovery has left, whose records the topic does not have."""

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
    production.klamm("cluster", "health", "--wait", "60s")
    assert traces.files_with(["private"], store.directory)
    keys = [word for number in ABANDONED for word in ("--key", records.key(number))]
    for topic in TABLES:
        production.klamm("erase", topic, *keys, "--yes")
        production.klamm("archive", "verify", topic)
    assert not traces.files_with(["private"], store.directory)
    return "no file of either table has the rows"
