"""Brokers, the network and the store fail, while the topics change their modes at random.

`KLAMM_SEED` determines the disruptions and the modes, but not which requests to the store fail.
"""

import contextlib
import functools
import itertools
import json
import os
import random
import time

from confluent_kafka import KafkaException, Producer
from region import BROKERS, MODES, Region, assert_holds, producing, segments, writing
from store_proxy import Faults

from harness import records
from harness.duck import Duck
from harness.store import Directory
from runner.programs import eventually, need

PARTITIONS = BROKERS
SEGMENTS = {"segment.bytes": 1 << 20}
TABLE = SEGMENTS | {"remote.storage.enable": "true", "klamm.table.enable": "true", "klamm.table.flush.ms": 5000}
COMPACTED = SEGMENTS | {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.1}
TOPICS = {"orders": TABLE, "payments": TABLE, "accounts": COMPACTED}
# The timeout leaves room for a busy machine, but a slow request still exceeds it.
SETTINGS = {"klamm.relay.min.bytes": 0, "klamm.relay.timeout.ms": 2000, "log.cleaner.backoff.ms": 1000}
STORE_FAULTS = {"slow": 0.01, "refused": 0.02, "unanswered": 0.02, "lost": 0.02, "damaged": 0.02}
RATE = 200
TRANSACTION_RECORDS = 200
# Well above the first second of a term, in which nothing is relayed.
CALM_SECONDS = 4
# Without any fault, the modes would relay five eighths of the records.
RELAYED_SHARE_MIN = 0.2


def test_a_storm_with_a_faulty_store_loses_nothing():
    need("nft")
    seed = int(os.environ.get("KLAMM_SEED") or os.environ.get("SEED") or time.time_ns() % 1_000_000)
    disruptions = int(os.environ.get("KLAMM_FAULTS", "14"))
    print(f"KLAMM_SEED={seed} KLAMM_FAULTS={disruptions}", flush=True)
    with Region() as region:
        bucket = region.zones_and_bucket()
        archive = Directory(region.directory)
        cluster = region.cluster(bucket.settings() | archive.settings() | SETTINGS)
        for topic, settings in TOPICS.items():
            cluster.create_led_by(topic, range(PARTITIONS), settings)
        bucket.set_faults(Faults(delay_seconds=0.02, **STORE_FAULTS))
        storm = Storm(region, cluster, bucket, random.Random(seed))
        committed = []
        with (
            producing(cluster, "orders", PARTITIONS, RATE) as orders,
            producing(cluster, "accounts", PARTITIONS, RATE) as accounts,
            writing(functools.partial(transact, cluster, committed), RATE) as payments,
        ):
            for _ in range(disruptions):
                storm.disrupt()
            # Bad luck makes the storm longer, instead of failing the test.
            deadline = time.monotonic() + 180
            while not storm.has_tested_the_relay():
                assert time.monotonic() < deadline, f"{storm.relayed_share():.0%} relayed: {bucket.counts()}"
                storm.disrupt()
        share = storm.relayed_share()
        bucket.set_faults(Faults())

        assert len(committed) < len(payments), "no transaction was aborted"
        for topic, numbers in [("orders", orders), ("payments", committed)]:
            assert_rows(cluster, archive, topic, numbers)
            assert_holds(cluster, topic, numbers, PARTITIONS)
            cluster.wait_until_replicas_are_equal(topic)
        for broker in cluster.brokers:
            is_complete = functools.partial(has_latest_values, cluster, broker, accounts)
            eventually(f"{broker.directory.name} is compacted, and has the latest values", is_complete)
        eventually("no object is left", lambda: not bucket.relay_objects())
        storm.assert_no_crash()
        count = len(orders) + len(accounts) + len(committed)
        return f"{count} records; {share:.0%} of the bytes between brokers took the store: {dict(bucket.counts())}"


class Storm:
    def __init__(self, region, cluster, bucket, chance):
        self._region = region
        self._cluster = cluster
        self._bucket = bucket
        self._chance = chance
        self._faults_left = []

    def disrupt(self):
        """Changes the modes, and injects a fault. Each kind occurs once before any is repeated."""
        if not self._faults_left:
            faults = [self.kill, self.kill_all, self.stop, self.pause, self.isolate, self.cut_one_way, self.kill_store]
            self._faults_left = self._chance.sample(faults, len(faults))
        fault = self._faults_left.pop()
        victim = self._chance.choice(self._cluster.brokers)
        # Some are shorter and some longer than an election, and than the relay's timeout.
        seconds = self._chance.uniform(0.2, 4)
        # The second change meets lanes that are full.
        for _ in range(2):
            modes = dict(zip(TOPICS, self._chance.sample([*MODES, "all"], len(TOPICS)), strict=True))
            for topic, mode in modes.items():
                self._cluster.set_mode(topic, mode)
            time.sleep(CALM_SECONDS / 2)
        self.assert_no_crash()
        print(f"  {fault.__name__} ({victim.directory.name}) for {seconds:.1f} s, with {modes}", flush=True)
        with fault(victim):
            time.sleep(seconds)
        self._cluster.wait_until_healthy()

    def assert_no_crash(self):
        for broker in self._cluster.brokers:
            assert broker.process.is_running(), f"a broker has ended, see {broker.process.log}"
            assert "panicked" not in broker.process.log.read_text(), f"a panic, see {broker.process.log}"

    def relayed_share(self):
        relayed = self._bucket.counts()["read_bytes"]
        return relayed / (relayed + self._region.crossed_bytes())

    def has_tested_the_relay(self):
        return STORE_FAULTS.keys() <= self._bucket.counts().keys() and self.relayed_share() >= RELAYED_SHARE_MIN

    @contextlib.contextmanager
    def kill(self, victim):
        victim.kill()
        yield
        victim.start()

    @contextlib.contextmanager
    def kill_all(self, _victim):
        self._cluster.kill()
        yield
        for broker in self._cluster.brokers:
            broker.start()

    @contextlib.contextmanager
    def stop(self, victim):
        victim.process.stop()
        yield
        victim.start()

    @contextlib.contextmanager
    def pause(self, victim):
        victim.process.halt()
        yield
        victim.process.go_on()

    @contextlib.contextmanager
    def isolate(self, victim):
        """The broker still reaches the clients and the store."""
        first, second = self._other_zones(victim)
        with victim.host.deaf_to([first, second]), first.deaf_to([victim.host]), second.deaf_to([victim.host]):
            yield

    def cut_one_way(self, victim):
        return victim.host.deaf_to([self._chance.choice(self._other_zones(victim))])

    @contextlib.contextmanager
    def kill_store(self, _victim):
        self._bucket.server.kill()
        yield
        self._bucket.server.start()

    def _other_zones(self, broker):
        return [zone for zone in self._region.zones if zone is not broker.host]


def transact(cluster, committed, numbers):
    """Writes transactions over all partitions, aborts every third, and adds the numbers of the others to a list."""
    settings = {
        "transactional.id": "payer",
        "linger.ms": 100,
        "transaction.timeout.ms": 300_000,
        "reconnect.backoff.max.ms": 500,
    }
    producer = Producer({"bootstrap.servers": cluster.addresses, "log_level": records.QUIET} | settings)
    producer.init_transactions(120)
    for turn in itertools.count():
        producer.begin_transaction()
        sent = []
        for number in itertools.islice(numbers, TRANSACTION_RECORDS):
            producer.produce("payments", records.noise(number), partition=number % PARTITIONS)
            sent.append(number)
        # An abort would drop unsent records, but they should be in the log.
        assert producer.flush(120) == 0
        if turn % 3 != 1 and try_commit(producer):
            committed += sent
        else:
            producer.abort_transaction(120)
        if len(sent) < TRANSACTION_RECORDS:
            return


def try_commit(producer):
    try:
        producer.commit_transaction(120)
    except KafkaException as error:
        if error.args[0].txn_requires_abort():
            return False
        raise
    return True


def assert_rows(cluster, archive, topic, numbers):
    duckdb = Duck(cluster, archive, topic)
    cluster.wait_until_caught_up(topic)
    eventually(f"{topic} has all rows", lambda: duckdb.one("SELECT count(*) FROM {table}")[0] >= len(numbers))
    ids = [number for (number,) in duckdb.rows("SELECT (value->>'id')::BIGINT FROM {table} ORDER BY 1")]
    assert ids == numbers, f"{topic} has {len(ids)} rows with {len(set(ids))} ids, for {len(numbers)} records"


def has_latest_values(cluster, broker, numbers):
    """Reads a broker's own files, because replicas compact at different times."""
    dump = cluster.try_klamm("dump", "--print-data-log", "--output", "json", *segments(broker, "accounts"))
    found = [item for item in map(json.loads, dump.stdout.splitlines()) if "payload" in item]
    latest = {(item["file"].split("/")[-2], item["key"]): item["payload"] for item in found}
    expected = {(f"accounts-{number % PARTITIONS}", records.key(number)): records.noise(number) for number in numbers}
    return dump.returncode == 0 and len(found) < len(numbers) and latest == expected
