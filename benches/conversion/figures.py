"""The latency of a current client, alone and beside each neighbour."""

import json
import time
from statistics import median
from typing import NamedTuple

import kafkas
from neighbours import Reader, Writer, fill, running
from raw import RawClient
from testbed import Testbed

from runner.programs import binary, run

LOAD = ["--rate", 1000, "--size", 200, "--linger", 0]
ALONE = "nothing"
# The harness shortens these intervals for tests.
DEFAULT_INTERVALS = {"log.retention.check.interval.ms": 300_000, "log.cleaner.backoff.ms": 15_000}
# The harness starts Kafka for a short life, without the optimising compiler and with a small heap.
KAFKA_JAVA = ["java", "-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"]
COLUMNS = ["broker", "beside", "MB/s", "p50, ms", "p99, ms", "p99 relative to alone", "cores", "p99 of each round"]


class Plan(NamedTuple):
    seconds: int
    rounds: int
    bytes_per_second: float
    codec: str


class Round(NamedTuple):
    p50_ms: float
    p99_ms: float
    bytes_per_second: float
    cores: float


def measure(brokers: list[str], plan: Plan) -> None:
    kafkas.JAVA[:] = KAFKA_JAVA
    print(f"## End-to-end latency of a current client beside another with codec {plan.codec}\n")
    row(*COLUMNS)
    print("|---" * len(COLUMNS) + "|", flush=True)
    for broker in brokers:
        with Testbed() as bed:
            side = (
                bed.klamm(1, DEFAULT_INTERVALS) if broker == "klamm" else bed.kafka("3.9", settings=DEFAULT_INTERVALS)
            )
            report(broker, rounds_of(RawClient(bed, side), plan))


def rounds_of(client: RawClient, plan: Plan) -> dict[str, list[Round]]:
    for topic in ["measured", "read", "written"]:
        client.create(topic)
    fill(client, "read", plan.codec)
    neighbours = {
        ALONE: None,
        "a current consumer": Reader(client, "read", version=4),
        "an old consumer": Reader(client, "read", version=2),
        "a current producer": Writer(client, "written", plan.codec, version=7),
        "an old producer": Writer(client, "written", plan.codec, version=2),
    }
    # Java compiles the code of all these clients before the first round.
    with running(neighbours["an old consumer"], plan.bytes_per_second):
        one_round(client, neighbours["an old producer"], plan._replace(seconds=2 * plan.seconds))
    found = {name: [] for name in neighbours}
    for _ in range(plan.rounds):
        for name, neighbour in neighbours.items():
            found[name].append(one_round(client, neighbour, plan))
    return found


def one_round(client: RawClient, neighbour: Reader | Writer | None, plan: Plan) -> Round:
    words = ["--bootstrap", client.side.addresses, "--topic", "measured", *LOAD, "--seconds", plan.seconds]
    process = client.side.brokers[0].process
    started = time.monotonic()
    cpu_before = process.cpu_seconds()
    with running(neighbour, plan.bytes_per_second) as reached:
        result = json.loads(run(binary(), "bench", *words, "--warm-up", 1, "--drain", "60s", "--output", "json"))
    cores = (process.cpu_seconds() - cpu_before) / (time.monotonic() - started)
    messages = result["messages"]
    assert messages["due"] == messages["acknowledged"] == messages["consumed"], messages
    latency = result["latency_ms"]["due_to_consumed"]
    return Round(latency["p50"], latency["p99"], reached.result(), cores)


def report(broker: str, found: dict[str, list[Round]]) -> None:
    alone = median(result.p99_ms for result in found[ALONE])
    for name, rounds in found.items():
        p50, p99, rate, cores = map(median, zip(*rounds, strict=True))
        each = ", ".join(f"{result.p99_ms:.2f}" for result in rounds)
        row(broker, name, f"{rate / 1e6:.1f}", f"{p50:.2f}", f"{p99:.2f}", f"{p99 / alone:.2f}", f"{cores:.2f}", each)


def row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)
