"""The pause of a pipeline with 100 topics during a planned switch and back, between two clusters of three brokers."""

import contextlib
import itertools
import os
import shlex
import threading
import time
from typing import NamedTuple

from confluent_kafka import KafkaError, Message
from confluent_kafka.admin import NewTopic
from endpoint import Endpoint
from regions import Manual, Regions, wait_for_subscription
from testbed import Side, Testbed
from traffic import Traffic

from harness.cluster import SOON
from runner.programs import binary, run

# The clients of `Traffic` use `orders`.
OTHER_TOPICS = [f"topic-{number}" for number in range(99)]
TOPICS = ["orders", *OTHER_TOPICS]
# These topics have a subscription.
PUSHED_TOPICS = TOPICS[:10]
PARTITIONS = 3
ROUNDS = 3
# The time before and after a switch that belongs to its measurement.
CALM_SECONDS = 15
SAMPLE_SECONDS = 0.05
# The defaults, instead of the short intervals of tests.
DEFAULTS = dict.fromkeys([*SOON, "log.cleaner.backoff.ms", "offsets.topic.num.partitions"])


class Sample(NamedTuple):
    at: float
    # As `Traffic.progress` returns it.
    progress: dict[str, int]


class Background(contextlib.AbstractContextManager):
    """Writes to the other topics in turn with librdkafka, and samples the progress of all other clients."""

    def __init__(self, side: Side, traffic: Traffic) -> None:
        # The times at which each value was sent, and acknowledged.
        self.sent: dict[str, float] = {}
        self.acknowledged: dict[str, float] = {}
        self.samples: list[Sample] = []
        self._is_stopping = threading.Event()
        self._threads = [
            threading.Thread(target=self._write, args=[side]),
            threading.Thread(target=self._sample, args=[traffic]),
        ]
        for thread in self._threads:
            thread.start()

    def __exit__(self, *_: object) -> None:
        self._is_stopping.set()
        for thread in self._threads:
            thread.join()

    def _write(self, side: Side) -> None:
        def note(error: KafkaError | None, record: Message) -> None:
            assert not error, error
            self.acknowledged[record.value().decode()] = time.monotonic()

        producer = side.producer()
        for number, topic in enumerate(itertools.cycle(OTHER_TOPICS)):
            if self._is_stopping.wait(1 / len(OTHER_TOPICS)):
                break
            value = f"{topic}:{number}"
            self.sent[value] = time.monotonic()
            producer.produce(topic, value, value, on_delivery=note)
            producer.poll(0)
        producer.flush(60)

    def _sample(self, traffic: Traffic) -> None:
        while not self._is_stopping.wait(SAMPLE_SECONDS):
            self.samples.append(Sample(time.monotonic(), traffic.progress()))


def longest_standstill(samples: list[Sample], client: str) -> float:
    changes = [
        later.at for sample, later in itertools.pairwise(samples) if later.progress[client] > sample.progress[client]
    ]
    return max(later - at for at, later in itertools.pairwise([samples[0].at, *changes, samples[-1].at]))


def measure(west: Side, traffic: Traffic, endpoint: Endpoint, command: str | None) -> dict[str, float]:
    """Runs the command once, while all clients stay at west."""
    first_call = len(endpoint.calls)
    begun = time.monotonic()
    with Background(west, traffic) as background:
        time.sleep(CALM_SECONDS / 3)
        commanded = time.monotonic()
        if command:
            run(binary(), *shlex.split(command)[1:])
        command_seconds = time.monotonic() - commanded
        time.sleep(CALM_SECONDS)
        from_devices = {
            value: at for device in traffic.devices for value, at in device.finished.copy().items() if at >= begun
        }
    pushed = {value: at for value, at in background.sent.items() if value.split(":")[0] in PUSHED_TOPICS}
    # Fails if a record is lost.
    endpoint.wait_for([*traffic.written(), *pushed])
    calls = endpoint.calls[first_call:]
    arrivals = {call.value: call.arrived_at for call in reversed(calls)}
    standstills = {client: longest_standstill(background.samples, client) for client in traffic.progress()}
    return {
        "the command, s": command_seconds,
        "from a device's write to the web service, s": max(arrivals[value] - at for value, at in from_devices.items()),
        "from a write to another topic to the web service, s": max(
            arrivals[value] - at for value, at in pushed.items()
        ),
        "librdkafka's wait for an acknowledgement, s": max(
            background.acknowledged[value] - at for value, at in background.sent.items()
        ),
        **{f"standstill of {client}, s": seconds for client, seconds in standstills.items()},
        "calls": len(calls),
        "repeated calls": len(calls) - len({call.id for call in calls}),
        "records that were written twice": len({call.id for call in calls}) - len(arrivals),
        "load average": os.getloadavg()[0],
    }


def set_up(regions: Regions, manual: Manual, endpoint: Endpoint) -> None:
    west = regions.west
    for created in west.admin.create_topics(
        [NewTopic(topic, PARTITIONS) for topic in TOPICS], request_timeout=120
    ).values():
        created.result()
    regions.run(manual.mirror)
    regions.run(manual.mirror_back)
    for topic in PUSHED_TOPICS:
        west.cluster.klamm("push", "create", topic, "--topic", topic, "--to", endpoint.url)
    for topic in PUSHED_TOPICS:
        wait_for_subscription(west, topic, "running")
        wait_for_subscription(regions.east, topic, "standby")


def main() -> None:
    manual = Manual.read()
    with Testbed() as bed, Endpoint(bytes.decode, work_seconds=0.02) as endpoint:
        regions = Regions(bed, 3, 3, DEFAULTS)
        set_up(regions, manual, endpoint)
        traffic = Traffic(bed, regions.west)
        traffic.wait_for_progress()
        columns = {"no switch": measure(regions.west, traffic, endpoint, None)}
        for number in range(1, ROUNDS + 1):
            for name, line in [("to east", manual.switch), ("back", manual.switch_back)]:
                regions.run(f"{line} --dry-run")
                columns[f"{name} {number}"] = measure(regions.west, traffic, endpoint, regions.with_addresses(line))
        print("| longest time, or count |", " | ".join(columns), "|\n|---|" + "---:|" * len(columns))
        for row in columns["no switch"]:
            print(f"| {row} |", " | ".join(f"{round(column[row], 1):g}" for column in columns.values()), "|")
