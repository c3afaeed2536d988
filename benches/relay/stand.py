"""The cluster under measurement, its load, and its counters."""

import collections
import contextlib
import itertools
import json
import time
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from region import Region, log_bytes
from store_proxy import Faults

from runner.programs import eventually

STORE = Faults(delay_seconds=0.05, slow=0.01)
# The leaders of six partitions.
ON_ONE_BROKER = [0] * 6
ON_ALL_BROKERS = [0, 1, 2] * 2
# The harness shortens these intervals for tests.
DEFAULT_INTERVALS = {"log.retention.check.interval.ms": 300_000}


class Plan(NamedTuple):
    seconds: int
    rounds: int
    load_factor: float
    broker_settings: dict[str, str]


class Load(NamedTuple):
    rate: int
    size: int
    linger_ms: int

    def scaled(self, plan: Plan) -> Load:
        return self._replace(rate=max(1, round(self.rate * plan.load_factor)))

    def words(self) -> list[object]:
        """Returns the options for `klamm bench`."""
        return ["--rate", self.rate, "--size", self.size, "--linger", self.linger_ms]

    def __str__(self) -> str:
        return f"{self.rate:,}/s of {self.size:,} B, linger {self.linger_ms} ms"


class Traffic(NamedTuple):
    crossed_bytes: int
    store: collections.Counter[str]

    @property
    def relayed_share(self) -> float:
        """The part of all bytes between brokers that took the store."""
        return self.store["read_bytes"] / (self.store["read_bytes"] + self.crossed_bytes)


class Stand:
    def __init__(self, region: Region, plan: Plan) -> None:
        self.plan = plan
        self.region = region
        self.bucket = region.zones_and_bucket()
        self.bucket.set_faults(STORE)
        self.bucket.yield_cores()
        self.cluster = region.cluster(self.bucket.settings() | DEFAULT_INTERVALS | plan.broker_settings)
        self._numbers = itertools.count()

    @contextlib.contextmanager
    def topic(self, mode: str, leaders: Sequence[int], **settings: object) -> Iterator[str]:
        """Creates a topic, and deletes it after the block, so that its files do not slow down later rounds."""
        # A suspension must not spoil the next round. Once the gauge is 0, the next record starts a probe.
        eventually("no lane is suspended", lambda: not self.is_suspended())
        name = f"{mode}{next(self._numbers)}"
        self.cluster.create_led_by(name, leaders, {"klamm.relay": mode} | settings)
        # Nothing is relayed in the first second of a term.
        time.sleep(1)
        yield name
        eventually(f"{name} is deleted", lambda: self.cluster.try_klamm("topic", "delete", name).returncode == 0)

    def bench(self, topic: str, load: Load, seconds: int, *more: object, warm_up: int = 0) -> dict[str, Any]:
        """Runs `klamm bench`, and returns its result. All messages have to arrive."""
        words = ["--topic", topic, *load.words(), "--seconds", seconds, "--warm-up", warm_up, "--drain", "60s", *more]
        result = json.loads(self.cluster.klamm("bench", *words, "--output", "json"))
        messages = result["messages"]
        assert messages["due"] == messages["acknowledged"] == messages["consumed"], f"{load}: {messages}"
        return result

    def wait_for_load(self, topic: str, load: Load, seconds: float) -> None:
        """Waits until a broker has the records of so many seconds."""
        size = seconds * load.rate * load.size
        eventually("the load runs", lambda: any(log_bytes(broker, topic) > size for broker in self.cluster.brokers))

    def is_suspended(self) -> bool:
        return any(broker.metric("klamm_relay_suspended") for broker in self.cluster.brokers)

    def traffic(self) -> Traffic:
        return Traffic(self.region.crossed_bytes(), self.bucket.counts())

    def traffic_since(self, before: Traffic) -> Traffic:
        now = self.traffic()
        return Traffic(now.crossed_bytes - before.crossed_bytes, now.store - before.store)


@contextlib.contextmanager
def started(plan: Plan) -> Iterator[Stand]:
    with Region() as region:
        yield Stand(region, plan)


def table(title: str, *columns: str) -> None:
    print(f"\n## {title}\n")
    row(*columns)
    print("|---" * len(columns) + "|", flush=True)


def row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)
