"""What a mirror of 5,000 idle partitions costs on each side."""

import time

from confluent_kafka.admin import NewTopic
from testbed import Side, Testbed

from runner.programs import eventually

TOPICS = 500
PARTITIONS = 10
SECONDS = 60


def percent_of_a_core(sides: list[Side]) -> list[float]:
    processes = [side.brokers[0].process for side in sides]
    before = [process.cpu_seconds() for process in processes]
    time.sleep(SECONDS)
    return [(process.cpu_seconds() - used) / SECONDS * 100 for process, used in zip(processes, before, strict=True)]


def main() -> None:
    with Testbed() as bed:
        # The defaults, instead of the short intervals of tests.
        intervals = {"log.cleaner.backoff.ms": 15_000, "log.retention.check.interval.ms": 300_000}
        source = bed.kafka("3.7", settings=intervals | {"broker.session.timeout.ms": 60_000})
        target = bed.klamm(settings=intervals)
        topics = [NewTopic(f"idle-{number}", PARTITIONS) for number in range(TOPICS)]
        for created in source.admin.create_topics(topics, request_timeout=300).values():
            created.result()
        source.write(topics[-1].topic, ["the logs are open"])
        target.follow(source, "--timeout", "10m")
        is_ready = ["mirror", "promote", "old", "--dry-run"]
        eventually("all partitions follow", lambda: target.cluster.try_klamm(*is_ready).returncode == 0, 600)
        # The first round warms up the JVM.
        percent_of_a_core([source, target])
        following = percent_of_a_core([source, target])
        target.mirror("pause", "old")
        paused = percent_of_a_core([source, target])
        print("| % of a core | following | paused |\n|---|---:|---:|")
        for name, busy, idle in zip(["Kafka 3.7", "Klamm"], following, paused, strict=True):
            print(f"| {name} | {busy:.1f} | {idle:.1f} |")
