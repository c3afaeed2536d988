"""A row of an Iceberg table takes at most 12 µs of CPU time with all merging, and at most a fifth of what it takes in
Iceberg's sink for Kafka Connect."""

import json
import random
import time

from confluent_kafka import Producer

from bed import install, java, lake
from harness import records
from harness.process import free_port
from runner.programs import environment, eventually

PARTITIONS = 6
RATE = 20_000
SECONDS = 30
FINAL_BYTES = 16 << 20

WORKER = """\
bootstrap.servers={brokers}
listeners=http://127.0.0.1:{port}
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
offset.storage.file.filename={directory}/offsets
plugin.discovery=service_load
"""

# The sink does not merge files, and commits a tenth as often as Klamm does here.
SINK = """\
name=sink
connector.class=org.apache.iceberg.connect.IcebergSinkConnector
tasks.max=1
topics=sink
iceberg.tables=lake.sink
iceberg.tables.auto-create-enabled=true
iceberg.control.commit.interval-ms=10000
iceberg.catalog.catalog-impl=org.apache.iceberg.jdbc.JdbcCatalog
iceberg.catalog.uri=jdbc:sqlite:{directory}/catalog.db
iceberg.catalog.warehouse=s3://archives/warehouse
"""


def test_a_row_takes_at_most_a_fifth_of_the_cpu_time_of_the_connect_sink(world):
    store = world.bucket(is_distant=True)
    cluster = world.cluster(store)
    (broker,) = cluster.brokers
    chance = random.Random(1)
    values = [records.measurement(number, chance).encode() for number in range(RATE * SECONDS)]
    for topic in ["archived", "table"]:
        cluster.create(topic, PARTITIONS)
    for topic in ["sink", "control-iceberg"]:
        cluster.klamm("topic", "create", topic, "--partitions", PARTITIONS if topic == "sink" else 1)
    produce(cluster, "table", values[:1000])
    cluster.klamm("table", "create", "table", "--flush", "1s")
    # A row is merged twice on its way into a file of this size, as for the default, which would take 15 minutes.
    cluster.klamm("config", "set", "topic", "table", f"klamm.table.merge.bytes={FINAL_BYTES}")

    def work(process, topic, wait, rounds=1):
        """Returns microseconds for each record."""
        before = process.cpu_seconds()
        for _ in range(rounds):
            produce(cluster, topic, values)
        wait(topic)
        return (process.cpu_seconds() - before) * 1e6 / len(values) / rounds

    archived = work(broker.process, "archived", cluster.wait_until_caught_up)
    # In the full form, there is time to merge the merged files into one of the final size.
    table = work(broker.process, "table", cluster.wait_until_caught_up, world.either(1, 6))
    own = table - archived
    sizes = lake.served(cluster, store).load_table("klamm.table").inspect.files()["file_size_in_bytes"].to_pylist()
    final = sum(size for size in sizes if size > FINAL_BYTES / 2) / sum(sizes)

    worker = start_sink(world, store, cluster)
    # The first round warms up the JVM.
    _, sink = (work(worker, "sink", lambda _: wait_for_sink(cluster)) for _ in range(2))
    told = f"{own:.1f} µs a row, {final:.0%} of them merged twice; {sink:.1f} µs in the sink: {own / sink:.2f} of that"
    assert own <= 12 and own <= sink / 5, told
    return told


def produce(cluster, topic, values):
    producer = Producer({"bootstrap.servers": cluster.addresses, "linger.ms": 20, "log_level": records.QUIET})
    started = time.monotonic()
    for first in range(0, len(values), 200):
        time.sleep(max(0, started + first / RATE - time.monotonic()))
        for number in range(first, first + 200):
            producer.produce(topic, values[number], partition=number % PARTITIONS)
        producer.poll(0)
    assert producer.flush(60) == 0


def start_sink(world, store, cluster):
    worker, sink = world.directory / "worker.properties", world.directory / "sink.properties"
    worker.write_text(WORKER.format(brokers=cluster.addresses, port=free_port(), directory=world.directory))
    access = "".join(f"iceberg.catalog.{name}={value}\n" for name, value in java.file_io(store).items())
    sink.write_text(SINK.format(directory=world.directory) + access)
    words = ["java", "-Xmx1G", "-cp", install.jars("sink"), "org.apache.kafka.connect.cli.ConnectStandalone"]
    return world.program([*words, worker, sink], "sink.log", env=environment(**java.KEYS))


def wait_for_sink(cluster):
    """The sink commits its offsets when it has written their files."""

    def has_all():
        told = cluster.try_klamm("group", "describe", "connect-sink", "--output", "json")
        return told.returncode == 0 and json.loads(told.stdout)["lag"] == 0

    eventually("the sink has all records", has_all, 300)
