"""A drill, an erasure, a replay and a recovery work on a cluster whose oldest records have expired.

The topic has the default retention of seven days. Its first records are nearly that old when they are written.
"""

import datetime
import json
import time

from bed import lake
from harness import records
from harness.store import BUCKET
from runner.programs import eventually

PARTITIONS = 3
DAY_MS = 24 * 3_600_000
EXPIRED = range(300)
RETAINED = range(300, 3000)
LATER = range(3000, 3006)
ERASED_KEY = records.key(7)
# The first of them has expired, so only its row is left to erase.
ERASED = {7, 1007, 2007}


def test_a_drill_an_erasure_a_replay_and_a_recovery_work_after_the_retention(world):
    store = world.bucket()
    production = world.cluster(store, 3)
    age(production, store)

    drill = world.cluster(store, klamm_archive_lost_cluster="drill")
    drill.klamm("recover")
    drill.klamm("archive", "verify", "orders")
    assert numbers(drill, "orders") == list(RETAINED)
    drill.kill()
    records.produce(production, "orders", LATER, PARTITIONS)
    production.wait_until_caught_up("orders")

    production.klamm("erase", "orders", "--key", ERASED_KEY, "--yes")
    remaining = [number for number in [*RETAINED, *LATER] if number not in ERASED]
    assert numbers(production, "orders") == remaining

    production.create("again", PARTITIONS)
    replay = ["replay", "run", "orders", "--to", "again"]
    too_early = production.try_klamm(*replay, "--name", "too-early", "--from", days_ago(8), "--until", days_ago(6))
    assert too_early.returncode != 0, "a replay of expired records succeeds"
    production.klamm(*replay, "--name", "last-day", "--from", days_ago(1), "--until", days_ago(0))
    assert numbers(production, "again") == remaining

    production.kill()
    recovered = world.cluster(store, 3)
    eventually("the cluster is recovered", lambda: recovered.try_klamm("recover", "--force").returncode == 0)
    assert numbers(recovered, "orders") == remaining
    recovered.klamm("archive", "verify", "orders")
    rows = lake.numbers(lake.served(recovered, store).load_table("klamm.orders"), PARTITIONS)
    lake.assert_same(rows, [number for number in EXPIRED if number not in ERASED] + remaining, "pyiceberg")
    return f"{len(remaining)} records are left after all four, and the table also has the expired ones"


def age(cluster, store):
    cluster.create("orders", PARTITIONS, **lake.ICEBERG)
    expiring_soon = int(time.time() * 1000) - 7 * DAY_MS + 20_000
    records.produce(cluster, "orders", EXPIRED, PARTITIONS, time_of=lambda _number: expiring_soon)
    cluster.wait_until_caught_up("orders")
    records.produce(cluster, "orders", RETAINED, PARTITIONS)
    cluster.wait_until_caught_up("orders")

    def have_expired():
        keys = [listed["Key"] for listed in store.client.list_objects_v2(Bucket=BUCKET)["Contents"]]
        heads = [store.client.get_object(Bucket=BUCKET, Key=key) for key in keys if key.endswith("/head.json")]
        return sum(json.load(head["Body"])["start"] for head in heads) == len(EXPIRED)

    # They stay on the disks, because a segment has the records of a week.
    eventually("the oldest records have left the archive", have_expired)


def numbers(cluster, topic):
    """Returns the numbers of all records that a consumer gets, in order."""
    values = cluster.klamm("consume", topic, "--from", "beginning", "--exit-at-end")
    return sorted(json.loads(line)["id"] for line in values.splitlines())


def days_ago(days):
    return (datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=days)).strftime("%Y-%m-%dT%H:%M:%SZ")
