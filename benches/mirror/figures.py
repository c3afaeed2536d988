"""The measurements."""

import os
import re
import statistics
import threading
import time
from collections.abc import Callable
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec
from probe import Probe
from testbed import Side, Testbed

from harness import kafka
from harness.process import Process
from runner.install import digest, once
from runner.programs import binary, eventually, run

HERE = Path(__file__).parent
PARTITIONS = 6
BACKLOG = 1_000_000
RATE, SECONDS = 73_800, 30

# Apart from names and replicas, these only let it survive being suspended while a backlog is written.
MIRROR_MAKER = """\
clusters=old,new
old.bootstrap.servers={source}
new.bootstrap.servers={target}
old->new.enabled=true
old->new.topics={topic}
new->old.emit.heartbeats.enabled=false
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
session.timeout.ms=300000
rebalance.timeout.ms=300000
""" + "".join(
    f"{topic}replication.factor=1\n"
    for topic in [
        "",
        "checkpoints.topic.",
        "heartbeats.topic.",
        "offset-syncs.topic.",
        "offset.storage.",
        "status.storage.",
        "config.storage.",
    ]
)


def jars() -> Path:
    pom = HERE / "pom.xml"
    copy = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-f", pom]
    return (
        once(
            f"mirror-maker-{digest(pom.read_text())}",
            lambda folder: run(*copy, f"-DoutputDirectory={folder}", limit=None),
        )
        / "*"
    )


def write_backlog(source: Side, topic: str, records: int) -> None:
    options = ["--topic", topic, "--num-records", records, "--record-size", 1024, "--throughput", -1]
    kafka.run("org.apache.kafka.tools.ProducerPerformance", *options, "--bootstrap-server", source.addresses)


def load(source: Side, topic: str) -> None:
    options = ["--rate", RATE, "--size", 200, "--linger", 5, "--warm-up", 0, "--seconds", SECONDS, "--drain", "2m"]
    run(binary(), "bench", "--bootstrap", source.addresses, "--topic", topic, *options, limit=None)


def count(side: Side, topic: str, partitions: int = PARTITIONS) -> int:
    ends = side.admin.list_offsets({TopicPartition(topic, number): OffsetSpec.latest() for number in range(partitions)})
    return sum(end.result().offset for end in ends.values())


def mebibytes(process: Process) -> float:
    """The memory of a process, without mapped files."""
    found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    assert found
    return int(found[1]) / 1024


def measure(bed: Testbed, source: Side, topic: str) -> dict[str, float]:
    """Lets the tool with the name `topic` copy this topic."""
    source.create(topic, PARTITIONS)
    target = bed.klamm(settings={"klamm.mirror.bytes.per.second": 1 << 40, "log.retention.check.interval.ms": 300_000})
    processes = [target.brokers[0].process]
    idle = mebibytes(processes[0])
    pause: Callable[[], object]
    resume: Callable[[], object]
    if topic == "klamm":
        target.follow(source, topics=topic)
        pause, resume = lambda: target.mirror("pause", "old"), lambda: target.mirror("resume", "old")
    else:
        settings = bed.file(
            "mm2.properties", MIRROR_MAKER.format(source=source.addresses, target=target.addresses, topic=topic)
        )
        # The options of its start script.
        processes.append(
            bed.program(
                "mm2",
                "java",
                "-Xms256M",
                "-Xmx2G",
                "-XX:+UseG1GC",
                "-cp",
                jars(),
                "org.apache.kafka.connect.mirror.MirrorMaker",
                settings,
            )
        )
        pause, resume = processes[1].halt, processes[1].go_on
    write_backlog(source, topic, 1000)
    eventually(
        "the copy has begun", lambda: len(target.partitions(topic)) == PARTITIONS and count(target, topic) == 1000
    )
    figures = {}
    # The first round warms up the JVMs.
    for records in [BACKLOG // 2, BACKLOG]:
        pause()
        write_backlog(source, topic, records)
        end, begun = count(source, topic), time.monotonic()
        resume()
        while count(target, topic) < end:
            time.sleep(0.05)
        figures["backlog of 1 KiB records, MiB/s"] = records / 1024 / (time.monotonic() - begun)
    peak = sum(map(mebibytes, processes))
    # The kernel writes the backlog to the disk first.
    os.sync()
    before, written = sum(process.cpu_seconds() for process in processes), count(source, topic)
    there, here = (Probe(side.brokers[0].port, topic, count(side, topic, 1)) for side in [source, target])
    load(source, topic)
    there.stop()
    eventually(
        "all is copied", lambda: count(target, topic) == count(source, topic) and here.ends[-1] >= there.ends[-1]
    )
    here.stop()
    used = sum(process.cpu_seconds() for process in processes) - before
    figures["CPU per message, µs"] = used / (count(source, topic) - written) * 1e6
    delays = here.delays_ms(there)
    percentiles = statistics.quantiles(delays[len(delays) // 3 :], n=100)
    figures["added delay, p50, ms"], figures["added delay, p99, ms"] = percentiles[49], percentiles[98]
    figures["additional memory, MiB"] = max(peak, sum(map(mebibytes, processes))) - idle
    for process in processes:
        process.kill()
    source.delete(topic)
    return figures


def pause_at_promotion(bed: Testbed, source: Side) -> float:
    """Returns the longest time that a producer has waited for an acknowledgement."""
    source.create("wide", 100)
    target = bed.klamm(3)
    target.follow(source, "--forward", topics="wide")
    producer, stopped = target.producer(), threading.Event()
    latencies: list[float] = []

    def write() -> None:
        while not stopped.wait(0.001):
            producer.produce(
                "wide", b"x", str(time.monotonic()), on_delivery=lambda _, sent: latencies.append(sent.latency())
            )
            producer.poll(0)
        producer.flush()

    writer = threading.Thread(target=write)
    writer.start()
    target.wait_for_topic("wide", obstacles=[])
    latencies.clear()
    target.mirror("promote", "old")
    stopped.set()
    writer.join()
    return max(latencies)


def main() -> None:
    with Testbed() as bed:
        source = bed.kafka(settings={"log.index.size.max.bytes": 10 << 20, "log.segment.delete.delay.ms": 0})
        other, own = (measure(bed, source, tool) for tool in ["mirror-maker", "klamm"])
        print("| | Klamm | MirrorMaker 2 | ratio |\n|---|---:|---:|---:|")
        for name, value in own.items():
            print(f"| {name} | {value:.1f} | {other[name]:.1f} | {value / other[name]:.2f} |")
        print(f"| producers' pause at a promotion of 100 partitions, s | {pause_at_promotion(bed, source):.2f} | | |")
