"""The measurements. The client is Python's `http.client`, whose own time is part of each latency."""

import concurrent.futures
import contextlib
import http.client
import json
import random
import re
import statistics
import time
from pathlib import Path
from typing import Any

from confluent_kafka import Producer

from api import Endpoint, tolerating_outages
from harness.cluster import Broker, has_setting
from harness.process import free_port
from runner.programs import LIMIT_SECONDS, binary
from sites import SCHEMAS, Site, Testbed

MIB = 1 << 20
VERSIONS_PER_SUBJECT = 10
FIRST_VERSION_FIELDS = 12
LOOKUPS = 20_000
REGISTRATIONS = 2000
# Lets the periodic tasks of a new broker run before its memory is read.
IDLE_SECONDS = 5


def main(count: int, runs: int, baseline: Path | None) -> None:
    with Testbed() as bed:
        measure_idle_memory(bed, [binary(), baseline.resolve()] if baseline else [binary()], runs)
        site = bed.site(1)
        text = fill(site, count) / MIB
        print(f"{count:,} Avro schemas with {text:.1f} MiB of text; twice that plus 50 MiB is {2 * text + 50:.1f} MiB")
        starts = [restart(site, count) for _ in range(runs)]
        print(f"start until the last id is served: median {statistics.median(starts):.2f} s, max {max(starts):.2f} s")
        measure_lookups(site.endpoint(), count)
        report_memory("after the lookups", [memory(site.brokers[0])])
        for clients in [1, 8]:
            measure_registrations(site.endpoint(), min(count, REGISTRATIONS), clients)
        report_memory("after the registrations", [memory(site.brokers[0])])


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def stored_version(schema_id: int, family: str = "stored") -> dict[str, Any]:
    """The value of a record in `_schemas`. Each version of a subject adds an optional field."""
    subject, added = divmod(schema_id - 1, VERSIONS_PER_SUBJECT)
    fields = [
        {"name": f"attribute_{number}", "type": ["null", "string" if number % 2 else "long"], "default": None}
        for number in range(FIRST_VERSION_FIELDS + added)
    ]
    schema = compact({"type": "record", "name": f"Event{subject}", "namespace": family, "fields": fields})
    name = f"{family}-{subject}-value"
    return {"subject": name, "version": added + 1, "id": schema_id, "schema": schema, "deleted": False}


def fill(site: Site, count: int) -> int:
    """Writes Confluent's records, which is faster than registering. Returns the size of the schemas' texts."""
    site.klamm("topic", "create", SCHEMAS, "--partitions", 1, "-c", "cleanup.policy=compact")
    # A registry writes each schema as a batch of its own, and many batches take longer to load than few.
    settings = {"batch.num.messages": 1, "enable.idempotence": True, "queue.buffering.max.messages": count}
    producer = Producer(site.properties() | settings)
    results: list[object] = []
    size = 0
    for schema_id in range(1, count + 1):
        value = stored_version(schema_id)
        key = {"keytype": "SCHEMA", "subject": value["subject"], "version": value["version"], "magic": 1}
        producer.produce(SCHEMAS, compact(value), compact(key), callback=lambda error, _: results.append(error))
        size += len(value["schema"])
    producer.flush()
    assert not any(results), next(filter(None, results))
    return size


def restart(site: Site, last_id: int) -> float:
    """Returns the seconds from the start of the process until it serves this id."""
    site.stop()
    started = time.monotonic()

    def poll() -> float:
        while time.monotonic() - started < LIMIT_SECONDS:
            with tolerating_outages():
                site.endpoint().get(f"/schemas/ids/{last_id}")
                return time.monotonic() - started
            time.sleep(0.005)
        raise TimeoutError("the last id is not served")

    # `start` looks at the broker too rarely for a measurement.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        served = pool.submit(poll)
        site.brokers[0].start()
        return served.result()


def ask(connection: http.client.HTTPConnection, method: str, path: str, body: str | None = None) -> bytes:
    connection.request(method, path, body, {"Content-Type": "application/json"})
    response = connection.getresponse()
    answer = response.read()
    assert response.status == 200, answer
    return answer


def measure_lookups(endpoint: Endpoint, count: int) -> None:
    milliseconds = []
    with contextlib.closing(endpoint.connect()) as connection:
        for schema_id in random.Random(1).choices(range(1, count + 1), k=min(LOOKUPS, 2 * count)):
            expected = stored_version(schema_id)
            started = time.perf_counter()
            answer = ask(connection, "GET", f"/schemas/ids/{schema_id}?subject={expected['subject']}")
            milliseconds.append(1000 * (time.perf_counter() - started))
            assert json.loads(answer)["schema"] == expected["schema"]
    p99 = statistics.quantiles(milliseconds, n=100)[-1]
    print(f"lookup by id: median {statistics.median(milliseconds):.2f} ms, p99 {p99:.2f} ms")


def measure_registrations(endpoint: Endpoint, count: int, clients: int) -> None:
    def register(versions: list[dict[str, Any]]) -> None:
        with contextlib.closing(endpoint.connect()) as connection:
            for version in versions:
                body = compact({"schema": version["schema"]})
                ask(connection, "POST", f"/subjects/{version['subject']}/versions", body)

    shares = [
        [stored_version(number + 1, f"client_{client}_of_{clients}") for number in range(max(1, count // clients))]
        for client in range(clients)
    ]
    started = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        list(pool.map(register, shares))
    print(f"registrations, {clients} at a time: {sum(map(len, shares)) / (time.monotonic() - started):.0f} per second")


def measure_idle_memory(bed: Testbed, programs: list[Path], runs: int) -> None:
    """Starts new brokers in turn. Their default ports are open, but get no request."""
    samples: dict[Path, list[dict[str, float]]] = {program: [] for program in programs}
    for number, program in enumerate(programs * runs):
        ports = [name for name in ["klamm.http.listeners", "klamm.registry.listeners"] if has_setting(program, name)]
        broker = Broker(bed.directory, number, {name: f"127.0.0.1:{free_port()}" for name in ports})
        broker.program = program
        broker.start()
        time.sleep(IDLE_SECONDS)
        samples[program].append(memory(broker))
        broker.kill()
    for program in programs:
        report_memory(f"of {program} without schemas", samples[program])


def memory(broker: Broker) -> dict[str, float]:
    """The sizes in the status of the process, in MiB."""
    status = Path(f"/proc/{broker.process.pid}/status").read_text()
    return {name: int(size) / 1024 for name, size in re.findall(r"(\w+):\s+(\d+) kB", status)}


def report_memory(occasion: str, samples: list[dict[str, float]]) -> None:
    def median(name: str) -> str:
        return f"{statistics.median(sample[name] for sample in samples):.2f} MiB"

    print(f"memory {occasion}: resident {median('VmRSS')}, anonymous {median('RssAnon')}, peak {median('VmHWM')}")
