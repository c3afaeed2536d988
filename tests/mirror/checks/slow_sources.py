"""Kafka 3.7 as Amazon MSK runs it: with a slow tiered store, quotas, open default permissions and many partitions."""

import os

from kafkas import HERE, jars, java
from testbed import Testbed

from runner.programs import eventually, run

OPEN_BY_DEFAULT = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


class SlowStore:
    def __init__(self, bed):
        self.folder = bed.path("store")
        run(
            "javac",
            "--release=17",
            "-proc:none",
            "-cp",
            jars("3.7"),
            "-d",
            self.folder,
            HERE / "sources/3.7/SlowStore.java",
        )
        self.settings = {
            "remote.log.storage.system.enable": "true",
            "remote.log.storage.manager.class.name": "SlowStore",
            "remote.log.storage.manager.class.path": f"{self.folder}/",
            "rsm.config.folder": self.folder,
            "remote.log.metadata.manager.listener.name": "PLAINTEXT",
            "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
            "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
            "remote.log.manager.task.interval.ms": 1000,
            "log.retention.check.interval.ms": 1000,
        }

    def delay(self, milliseconds):
        (self.folder / "next").write_text(str(milliseconds))
        (self.folder / "next").replace(self.folder / "delay")


def values(count):
    """Of 10 kB each."""
    return (os.urandom(5000).hex() for _ in range(count))


def test_a_tiered_topic_is_copied_and_a_store_that_hangs_is_reported():
    with Testbed() as bed:
        store = SlowStore(bed)
        store.delay(600_000)
        kafka, klamm = bed.kafka("3.7", settings=OPEN_BY_DEFAULT | store.settings), bed.klamm()
        kafka.create("local")
        kafka.create("tiered", 2, remote_storage_enable="true", local_retention_ms=1000, segment_bytes=2_000_000)
        kafka.write("tiered", values(1200), key=lambda value: value[:8])
        data = kafka.brokers[0].directory / "data"
        eventually("the first segments are only in the store", lambda: not list(data.glob(f"tiered-*/{0:020}.log")))

        klamm.follow(kafka)
        klamm.wait_for_topic("tiered", state="failing", reason="tiered store")
        kafka.write("local", ["not held up"])
        klamm.wait_for_copy(kafka, "local")

        store.delay(700)
        klamm.wait_for_topic("tiered", state="following", lag_records=0)
        assert len(klamm.records("tiered")) == 1200
        klamm.brokers[0].kill()
        klamm.brokers[0].start()
        klamm.promote()
        klamm.mirror("verify", "old")


def test_a_quota_slows_the_copy_and_one_that_stops_it_is_reported():
    with Testbed() as bed:
        kafka, klamm = bed.kafka("3.7", settings=OPEN_BY_DEFAULT), bed.klamm()

        def limit(quota):
            tool = [
                *java("3.7"),
                "-cp",
                jars("3.7"),
                "kafka.admin.ConfigCommand",
                "--bootstrap-server",
                kafka.addresses,
            ]
            run(*tool, "--alter", "--client", "klamm-mirror", "--add-config", quota)

        kafka.create("orders")
        limit("consumer_byte_rate=40000")
        klamm.follow(kafka)
        # Larger than what the quota allows in its whole window of 11 s.
        kafka.write("orders", ["x" * 500_000])
        klamm.wait_for_topic("orders", state="failing", reason="quota")
        limit("consumer_byte_rate=300000,producer_byte_rate=300000")
        kafka.write("orders", values(400))
        klamm.wait_for_copy(kafka, "orders")
        klamm.mirror("verify", "old")
        klamm.promote()
        # Few records, which take longer than producers may wait.
        klamm.write("orders", values(900))
        klamm.mirror("revert", "old")
        assert len(kafka.records("orders")) == 1301


def test_idle_partitions_get_their_records_at_a_source_with_one_session():
    with Testbed() as bed:
        kafka, klamm = bed.kafka("3.7", settings={"max.incremental.fetch.session.cache.slots": 1}), bed.klamm()
        kafka.create("quiet", 120)
        klamm.follow(kafka)
        # After this long without records, the partitions have changed connections.
        dry_run = ["mirror", "promote", "old", "--dry-run", "--quiet", "15s"]
        eventually("the topic is idle", lambda: klamm.cluster.try_klamm(*dry_run).returncode == 0)
        for _ in range(2):
            kafka.write("quiet", range(50), key=str)
            klamm.wait_for_copy(kafka, "quiet")
        klamm.promote()
