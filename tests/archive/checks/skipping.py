"""Six brokers commit once in each flush interval, and a filter on a rising field reads at most 2 of 100 merged
files."""

import random
import time

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 6
FLUSH_SECONDS = 2
INTERVALS = 15
FILES = 100


def test_brokers_share_one_commit_and_filters_skip_most_files(world):
    commits = commits_per_interval(world)
    read, files = files_read(world)
    told = f"{commits:.2f} commits in an interval; a filter reads at most {read} of {files} files"
    # A broker that gets no processor in time commits by itself.
    assert commits < 1.5 and read <= 2, told
    return told


def create(cluster, flush_seconds, **settings):
    cluster.create("orders", PARTITIONS, **settings)
    records.produce(cluster, "orders", range(PARTITIONS), PARTITIONS)
    cluster.klamm("table", "create", "orders", "--flush", f"{flush_seconds}s")
    cluster.wait_for_rows("orders", PARTITIONS)


def commits_per_interval(world):
    store = world.shared_directory("commits")
    cluster = world.cluster(store, size=6)
    create(cluster, FLUSH_SECONDS)
    leaders = {cluster.leader("orders", partition) for partition in range(PARTITIONS)}
    assert len(leaders) == 6, f"only {len(leaders)} brokers lead"
    began = time.time()
    seconds = FLUSH_SECONDS * INTERVALS
    records.produce(cluster, "orders", records.paced(range(100 * seconds), 100), PARTITIONS)
    snapshots = lake.served(cluster, store).load_table("klamm.orders").snapshots()
    cluster.kill()
    appends = [it for it in snapshots if it.summary.operation.value == "append"]
    return sum(began <= it.timestamp_ms / 1000 < began + seconds for it in appends) / INTERVALS


def files_read(world):
    """Each round nearly fills a merged file, with rows of all partitions."""
    store = world.shared_directory("skipping")
    cluster = world.cluster(store)
    create(cluster, 1, **lake.SMALL_FILES)
    count = PARTITIONS

    def files(condition="id >= 0"):
        return len(lake.served(cluster, store).load_table("klamm.orders").scan(row_filter=condition).plan_files())

    for _ in range(FILES + FILES // 5):
        records.produce(cluster, "orders", range(count, count + 1800), PARTITIONS, records.noise)
        count += 1800
        cluster.wait_for_rows("orders", count)
    eventually("the files are merged", lambda: files() < FILES * 1.5, 300)
    assert files() >= FILES
    # The newest rows are still in a file for each partition.
    return max(files(f"id = {number}") for number in random.Random(1).sample(range(count * 9 // 10), 30)), files()
