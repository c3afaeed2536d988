"""Three consumers read the same records from the archive: Kafka's, librdkafka and franz-go."""

from harness import install, kafka, records
from runner.programs import eventually, run

SEGMENT_BYTES = 1 << 20


def test_three_clients_read_the_same_archived_records(world):
    count = world.either(50_000, 1_000_000)
    store = world.bucket()
    cluster = world.cluster(store)
    cluster.create("orders", segment_bytes=SEGMENT_BYTES, local_retention_bytes=1)
    records.produce(cluster, "orders", range(count))
    cluster.wait_until_archived("orders", count)
    cluster.wait_until_gone("orders")

    def segments():
        return list(cluster.brokers[0].directory.glob("data/orders-0/*.log"))

    # Files are deleted some time after their records.
    eventually("only the open segment is left on the disk", lambda: len(segments()) == 1)
    (partition,) = cluster.status("orders")
    left = segments()[0].stat().st_size
    assert left <= SEGMENT_BYTES, f"{left} bytes are still on the disk"
    expected = records.digest(line(number) for number in range(count))
    for name, read in [("Kafka", with_kafka), ("librdkafka", with_librdkafka), ("franz-go", with_franz_go)]:
        found = records.digest(read(cluster, count))
        assert found == expected, f"{name} reads {found}, not {expected}"
    return (
        f"{count} records, the first {partition['local_start']} only in the archive, {left} bytes left on the disk: "
        f"SHA-256 {expected[:16]}… for each consumer"
    )


def line(number):
    """Formats a record like Kafka's console consumer."""
    return printed(records.time_of(number), records.headers(number), records.key(number), records.value(number))


def printed(time, headers, key, value):
    headers = ",".join(f"{name}:{content.decode()}" for name, content in headers)
    return f"CreateTime:{time}\t{headers}\t{key}\t{value}"


def with_kafka(cluster, count):
    words = ["--bootstrap-server", cluster.addresses, "--topic", "orders", "--from-beginning", "--max-messages", count]
    for what in ["timestamp", "headers", "key"]:
        words += ["--formatter-property", f"print.{what}=true"]
    return kafka.run("org.apache.kafka.tools.consumer.ConsoleConsumer", *words).splitlines()


def with_librdkafka(cluster, count):
    for message in records.consume(cluster, "orders", 0, count):
        _, time = message.timestamp()
        yield printed(time, message.headers(), message.key().decode(), message.value().decode())


def with_franz_go(cluster, count):
    return run(install.go_client("reader"), cluster.addresses, "orders", 0, count, limit=None).splitlines()
