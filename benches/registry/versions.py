"""The cost of a Protobuf subject with many large versions, and how long it delays another subject."""

import concurrent.futures
import contextlib
import time

from figures import MIB, ask, compact, memory

from sites import Site, Testbed

COUNTS = [100, 1_000]
UNCHANGED_MESSAGES = 40
REGISTRATIONS = 5
VERSIONS = "/subjects/events-value/versions"
OTHER_SUBJECT = "/subjects/small-value/versions"
COLUMNS = ["versions", "text, MiB", "CPU, first", "CPU, later", "wait of another subject", "anonymous memory, MiB"]


def main() -> None:
    print("|", " | ".join(COLUMNS), "|\n" + "|---:" * len(COLUMNS) + "|")
    for count in COUNTS:
        with Testbed() as bed:
            measure(bed.site(1), count)


def measure(site: Site, count: int) -> None:
    send(site, "POST", OTHER_SUBJECT, {"schema": '"string"'})
    send(site, "PUT", "/mode/events-value", {"mode": "IMPORT"})
    for version in range(1, count + 1):
        send(site, "POST", VERSIONS, schema(version) | {"id": 1 + version, "version": version})
    send(site, "PUT", "/mode/events-value?force=true", {"mode": "READWRITE"})
    send(site, "PUT", "/config/events-value", {"compatibility": "BACKWARD_TRANSITIVE"})

    # After a start, no version is parsed yet.
    site.stop()
    broker = site.brokers[0]
    broker.start()
    send(site, "GET", f"{OTHER_SUBJECT}/latest")
    cpu_seconds = []
    waits = []
    for version in range(count + 1, count + 2 + REGISTRATIONS):
        before = broker.process.cpu_seconds()
        waits += register_beside_lookups(site, version)
        cpu_seconds.append(broker.process.cpu_seconds() - before)

    text_mib = sum(len(schema(version)["schema"]) for version in range(1, count + 1)) / MIB
    first, *later = cpu_seconds
    print(
        f"| {count:,} | {text_mib:.1f} | {first:.2f} s | {max(later):.2f} s | {1000 * max(waits):.0f} ms "
        f"| {memory(broker)['RssAnon']:.0f} |",
        flush=True,
    )


def register_beside_lookups(site: Site, version: int) -> list[float]:
    """Two clients register the version at once. Returns the seconds of each lookup in another subject meanwhile."""
    waits = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        registrations = [pool.submit(send, site, "POST", VERSIONS, schema(version)) for _ in range(2)]
        while concurrent.futures.wait(registrations, timeout=0.01).not_done:
            started = time.perf_counter()
            send(site, "GET", f"{OTHER_SUBJECT}/latest")
            waits.append(time.perf_counter() - started)
        for registration in registrations:
            registration.result()
    return waits


def schema(version: int) -> dict[str, str]:
    """Each version adds a field to the first message."""

    def message(name: str, field_count: int) -> str:
        fields = " ".join(f"string field_{number} = {number};" for number in range(1, field_count + 1))
        return f"message {name} {{ {fields} }}"

    unchanged = [message(f"Part{number}", 20) for number in range(UNCHANGED_MESSAGES)]
    lines = ['syntax = "proto3"; package shop;', message("Event", version), *unchanged]
    return {"schemaType": "PROTOBUF", "schema": "\n".join(lines)}


def send(site: Site, method: str, path: str, body: object = None) -> None:
    with contextlib.closing(site.endpoint().connect()) as connection:
        ask(connection, method, path, None if body is None else compact(body))
