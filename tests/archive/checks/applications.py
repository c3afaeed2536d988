"""A Kafka Streams application and a Connect worker continue with their state after the loss of all disks."""

import json
import urllib.request

from bed import java
from harness import install, records
from harness.process import free_port
from runner.programs import eventually

WORKER = """\
bootstrap.servers={brokers}
group.id=connect
listeners=http://127.0.0.1:{port}
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
config.storage.remote.storage.enable=true
offset.storage.remote.storage.enable=true
status.storage.remote.storage.enable=true
offset.storage.partitions=2
status.storage.partitions=2
offset.flush.interval.ms=500
plugin.discovery=service_load
"""


def test_streams_and_connect_keep_their_state_after_a_recovery(world):
    store, lines = world.shared_directory(), world.directory / "lines.txt"
    old = world.cluster(store, size=3)
    for topic in ["orders", "totals", "lines"]:
        old.create(topic)
    records.produce(old, "orders", range(3000))
    lines.write_text("one\ntwo\n")
    programs, port = start(world, old, "before")
    source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "lines"}
    eventually("Connect has the connector", lambda: ask(port, "/connectors/file/config", source), 180)
    eventually("Connect has stored its position", lambda: (ask(port, "/connectors/file/offsets") or {}).get("offsets"))
    eventually("Streams has counted", lambda: totals(old) == {3}, 180)
    for program in programs:
        program.stop()
    for topic in {status["topic"] for broker in old.told() for status in broker["partitions"]}:
        old.wait_until_caught_up(topic)
    eventually("the archive has the group's position", lambda: has_position(store))
    old.kill()

    new = world.cluster(store, size=3)
    new.klamm("recover")
    records.produce(new, "orders", range(3000, 4000))
    with lines.open("a") as file:
        file.write("three\n")
    start(world, new, "after")
    eventually("Streams counts on", lambda: totals(new) != {3} and len(totals(new)) == 1, 180)
    assert totals(new) == {4}
    eventually("Connect reads on", lambda: len(records.consume_all(new, "lines")) > 2, 180)
    assert [message.value() for message in records.consume_all(new, "lines")] == [b"one", b"two", b"three"]
    return "Streams continues its counts, and Connect its connector and position"


def start(world, cluster, name):
    """Starts both programs without local state, and returns them with Connect's port."""
    port, settings = free_port(), world.directory / f"{name}.properties"
    settings.write_text(WORKER.format(brokers=cluster.addresses, port=port))
    streams = [install.kafka_jars("streams"), install.STREAMS_APPLICATION, cluster.addresses, world.directory / name]
    connect = [install.kafka_jars("connect"), "org.apache.kafka.connect.cli.ConnectDistributed", settings]
    return [world.program([*java.JAVA, "-cp", *words], f"{name}.log") for words in [streams, connect]], port


def ask(port, path, content=None):
    body, method = (json.dumps(content).encode(), "PUT") if content else (None, "GET")
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body, {"Content-Type": "application/json"})
    request.method = method
    try:
        with urllib.request.urlopen(request) as answer:
            return json.load(answer)
    except OSError:
        return None


def totals(cluster):
    """Returns the different counts that the keys have."""
    latest = {message.key(): int(message.value()) for message in records.consume_all(cluster, "totals")}
    return set(latest.values()) if len(latest) == 1000 else None


def has_position(store):
    return any(
        '"totals"' in (text := file.read_text()) and "3000" in text for file in store.directory.glob("**/*.json")
    )
