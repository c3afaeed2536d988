"""What one producer achieves with `klamm.relay=all`.

`Sender.java` and `sender.py` take `TOPIC RATE SIZE WARM_UP SECONDS NAME=VALUE...`. They print one line when the warm-up
is over. At the end they print a second one, with the latency in ms of each record that was acknowledged since.
"""

import contextlib
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from stand import ON_ONE_BROKER, Load, Stand, row, table

from harness.install import kafka_jars
from harness.process import Process
from runner.install import digest, once
from runner.programs import binary, run

HERE = Path(__file__).parent
RECORD_BYTES = 1000
WARM_UP_SECONDS = 2
# Keeps the broker above `klamm.relay.min.bytes`.
NEIGHBOUR = Load(rate=250, size=8000, linger_ms=20)


class Case(NamedTuple):
    rate: int
    has_neighbour: bool


SLOW = [Case(200, has_neighbour=False), Case(200, has_neighbour=True)]
FAST = [Case(20_000, has_neighbour=False), Case(20_000, has_neighbour=True)]


def java(stand: Stand) -> None:
    batching = "linger.ms=100 batch.size=1000000 max.request.size=16000000 buffer.memory=134217728"
    compare(stand, "Java", java_command(), [batching])


def librdkafka(stand: Stand) -> None:
    settings = ["enable.idempotence=true"]
    compare(stand, "librdkafka", [sys.executable, HERE / "sender.py"], settings)


def java_command() -> list[object]:
    source = HERE / "Sender.java"
    jars = kafka_jars("java-new")
    name = f"relay-sender-{digest(source.read_text())}"
    classes = once(name, lambda folder: run("javac", "-cp", jars, "-d", folder, source))
    # The optimizing compiler would keep a core busy for longer than the run lasts.
    options = ["-Xmx1G", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    return ["java", *options, "-cp", f"{classes}:{jars}", "Sender"]


def compare(stand: Stand, client: str, command: list[object], alternatives: list[str]) -> None:
    columns = ["settings", "broker", "offered, MB/s", "acknowledged, MB/s", "p50, ms", "p99, ms", "relayed"]
    table(f"{client} with klamm.relay=all", *columns)
    for case in SLOW + FAST:
        measure(stand, command, "", case)
    for settings in alternatives:
        for case in FAST:
            measure(stand, command, settings, case)


def measure(stand: Stand, command: list[object], settings: str, case: Case) -> None:
    rate = max(1, round(case.rate * stand.plan.load_factor))
    with contextlib.ExitStack() as stack:
        topic = stack.enter_context(stand.topic("all", ON_ONE_BROKER))
        if case.has_neighbour:
            start_neighbour(stand, stack)
        words = [*command, topic, rate, RECORD_BYTES, WARM_UP_SECONDS, stand.plan.seconds]
        words += [f"bootstrap.servers={stand.cluster.addresses}", *settings.split()]
        with subprocess.Popen(list(map(str, words)), stdout=subprocess.PIPE, text=True) as sender:
            sender.stdout.readline()
            before = stand.traffic()
            latencies = sorted(map(float, sender.stdout.readline().split()))
            traffic = stand.traffic_since(before)
        assert sender.returncode == 0, "the producer has failed"
    row(
        settings or "defaults",
        "busy" if case.has_neighbour else "otherwise idle",
        f"{rate * RECORD_BYTES / 1e6:g}",
        f"{len(latencies) * RECORD_BYTES / 1e6 / stand.plan.seconds:.2f}",
        *(f"{latencies[len(latencies) * percent // 100]:.0f}" if latencies else "" for percent in [50, 99]),
        f"{traffic.relayed_share:.0%}" + (", suspended" if stand.is_suspended() else ""),
    )


def start_neighbour(stand: Stand, stack: contextlib.ExitStack) -> None:
    topic = stack.enter_context(stand.topic("all", [0]))
    words = [binary(), "bench", "--bootstrap", stand.cluster.addresses, "--topic", topic, *NEIGHBOUR.words()]
    neighbour = Process([*words, "--seconds", stand.plan.seconds + 120], stand.region.directory / "neighbour.log")
    stand.wait_for_load(topic, NEIGHBOUR, seconds=0.1)

    @stack.callback
    def stop() -> None:
        assert neighbour.is_running(), f"the other producer has ended, see {neighbour.log}"
        neighbour.kill()
