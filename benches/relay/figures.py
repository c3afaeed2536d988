"""What each mode costs: bytes, latency, failover and requests."""

import collections
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import NamedTuple

from region import BROKERS, MODES, log_bytes
from stand import ON_ALL_BROKERS, ON_ONE_BROKER, Load, Stand, row, table

SMALL_MESSAGES = Load(rate=73_800, size=200, linger_ms=5)
# Few messages, but enough bytes for each broker to use the relay.
LARGE_MESSAGES = Load(rate=1000, size=8000, linger_ms=0)
FALLBACK_CAUSES = ["write_failed", "read_failed", "late", "buffer_full", "route_changed", "too_small"]


def bytes_between_zones(stand: Stand) -> None:
    table("Bytes between zones for each byte produced", "load", "mode", "bytes", "of these, fallbacks", "slow requests")
    for load in [SMALL_MESSAGES.scaled(stand.plan), LARGE_MESSAGES.scaled(stand.plan)]:
        for mode in MODES:
            # Slow requests are rare, so the relay needs a longer run.
            seconds = stand.plan.seconds * (1 if mode == "none" else stand.plan.rounds)
            with stand.topic(mode, ON_ONE_BROKER) as topic, stand.region.zones[0].entered():
                # A lane carries records only after its probe.
                stand.bench(topic, load, 1)
                size_before = stand.cluster.replicated_bytes(topic)
                fallbacks_before = fallback_bytes(stand)
                before = stand.traffic()
                stand.bench(topic, load, seconds)
                produced = stand.cluster.replicated_bytes(topic) - size_before
                traffic = stand.traffic_since(before)
                fallbacks = fallback_bytes(stand) - fallbacks_before
            causes = ", ".join(f"{cause} {size / produced:.3f}" for cause, size in fallbacks.items())
            row(load, mode, f"{traffic.crossed_bytes / produced:.3f}", causes, traffic.store["slow"])


def fallback_bytes(stand: Stand) -> collections.Counter[str]:
    metric = stand.cluster.brokers[0].metric
    return collections.Counter(
        {cause: metric(f'klamm_relay_fallback_bytes_total{{cause="{cause}"}}') for cause in FALLBACK_CAUSES}
    )


class Latency(NamedTuple):
    p50_ms: float
    p99_ms: float
    relayed_share: float


def latency(stand: Stand) -> None:
    table(
        "End-to-end latency", "load", "mode", "p50, ms", "relative to none", "p99, ms", "relayed", "p50 of each round"
    )
    compare_latencies(stand, SMALL_MESSAGES.scaled(stand.plan), MODES)
    compare_latencies(stand, LARGE_MESSAGES.scaled(stand.plan), ["none", "spare"])


def compare_latencies(stand: Stand, load: Load, modes: list[str]) -> None:
    results: dict[str, list[Latency]] = {mode: [] for mode in modes}
    for mode in alternating(modes, stand.plan.rounds):
        with stand.topic(mode, ON_ALL_BROKERS) as topic:
            before = stand.traffic()
            found = stand.bench(topic, load, stand.plan.seconds, warm_up=1)["latency_ms"]["due_to_consumed"]
            results[mode].append(Latency(found["p50"], found["p99"], stand.traffic_since(before).relayed_share))
    baseline = median(result.p50_ms for result in results["none"])
    for mode, rounds in results.items():
        p50, p99, share = map(median, zip(*rounds, strict=True))
        each = ", ".join(f"{result.p50_ms:.2f}" for result in rounds)
        row(load, mode, f"{p50:.2f}", f"{p50 / baseline:.2f}", f"{p99:.1f}", f"{share:.0%}", each)


def alternating(modes: list[str], rounds: int) -> list[str]:
    """Reverses every second round, so that a drift of the machine favours no mode."""
    return [mode for turn in range(rounds) for mode in (reversed(modes) if turn % 2 else modes)]


class Failover(NamedTuple):
    wait_ms: float
    relayed_share: float


# By default, librdkafka may take a second to look for the new leader, which would hide the brokers' part.
EAGER_CLIENT = ["topic.metadata.refresh.interval.ms=50", "metadata.max.age.ms=60000", "retry.backoff.ms=10"]


def failover(stand: Stand) -> None:
    title = "Longest wait for an acknowledgement after kill -9 of the leader"
    table(title, "mode", "median, ms", "relayed before the kill", "each round")
    results: dict[str, list[Failover]] = {"none": [], "spare": []}
    for mode in alternating(list(results), 2 * stand.plan.rounds - 1):
        results[mode].append(kill_leader(stand, mode, victim=len(results[mode]) % BROKERS))
    for mode, rounds in results.items():
        wait, share = map(median, zip(*rounds, strict=True))
        row(mode, f"{wait:.0f}", f"{share:.0%}", ", ".join(f"{result.wait_ms:.0f}" for result in rounds))


def kill_leader(stand: Stand, mode: str, victim: int) -> Failover:
    leader = stand.cluster.brokers[victim]
    load = LARGE_MESSAGES.scaled(stand.plan)
    options = [f"-X{setting}" for setting in EAGER_CLIENT]
    with stand.topic(mode, [victim] * len(ON_ONE_BROKER)) as topic, ThreadPoolExecutor() as pool:
        running = pool.submit(stand.bench, topic, load, 3, *options, warm_up=2)
        # A kill during the warm-up would not be measured.
        stand.wait_for_load(topic, load, seconds=2)
        before = stand.traffic()
        time.sleep(1)
        share = stand.traffic_since(before).relayed_share
        leader.kill()
        size_at_kill = log_bytes(leader, topic)
        wait_ms = running.result()["latency_ms"]["due_to_acknowledged"]["max"]
        leader.start()
        stand.cluster.wait_until_healthy()
        assert stand.cluster.replicated_bytes(topic) > size_at_kill, "the load had ended before the kill"
    return Failover(wait_ms, share)


def requests(stand: Stand) -> None:
    load = LARGE_MESSAGES.scaled(stand.plan)
    verbs = ["put", "get", "delete", "list"]
    table(f"Requests to the store per second, with all and {load}", "partitions", *verbs, "relayed")
    seconds = 2 * stand.plan.seconds
    for partitions in [6, 600]:
        with stand.topic("all", [number % BROKERS for number in range(partitions)]) as topic:
            stand.bench(topic, load, 2)
            before = stand.traffic()
            stand.bench(topic, load, seconds)
            traffic = stand.traffic_since(before)
        row(partitions, *(f"{traffic.store[verb] / seconds:.1f}" for verb in verbs), f"{traffic.relayed_share:.0%}")
