"""Libraries that work on Kafka 3.9, and no longer on Kafka 4, work on three Klamm brokers."""

import json
import math
import os

import old
import wire
from formats import OLD_CODECS, Record
from old import numbered
from raw import RawClient, only
from testbed import Testbed
from watching import log_lines, series, wait_for_gauge

from harness.records import BEGINNING
from runner.programs import eventually


def check_group(klamm, library, codecs):
    """The library writes with each codec. A new group reads everything, and continues after each restart."""
    topic = f"{library.name}-{library.version}"
    klamm.create(topic, 3)
    written = []
    for codec in codecs:
        own = numbered(f"old-{codec}")
        current = numbered(f"current-{codec}")
        library.write(klamm, topic, own, codec)
        klamm.write(topic, current, compression_type=codec)
        assert library.read(klamm, topic, topic, len(own + current)) == current + own, f"{library} with {codec}"
        written += own + current
    assert sum(max(offset, 0) for offset in klamm.offsets(topic, topic).values()) == len(written)
    assert sorted(klamm.values(topic)) == sorted(written)


def check_groups(libraries, codecs):
    with Testbed() as bed:
        klamm = bed.klamm(3)
        for library in libraries:
            check_group(klamm, library, codecs)
        assert not log_lines(klamm, "a client is refused")


def test_a_group_of_sarama_continues_after_a_restart():
    check_groups([old.SARAMA, old.SARAMA_0_10], OLD_CODECS)


def test_a_group_of_kafka_node_continues_after_a_restart():
    check_groups([old.KAFKA_NODE], ["none", "gzip"])


def test_a_group_of_librdkafka_1_7_starts_without_a_committed_offset():
    check_groups([old.LIBRDKAFKA, old.LIBRDKAFKA_0_9], OLD_CODECS)


def test_kafka_python_works_as_for_kafka_0_9_and_0_10():
    check_groups([old.KAFKA_PYTHON_0_10, old.KAFKA_PYTHON_0_9], ["none", "gzip"])


def test_sarama_works_as_for_kafka_0_8():
    with Testbed() as bed:
        klamm = bed.klamm(3)
        klamm.create("orders", 3)
        written = []
        # Sarama has no LZ4 in format 0.
        for codec in ["none", "gzip", "snappy"]:
            old.SARAMA_0_8.write(klamm, "orders", numbered(f"old-{codec}"), codec)
            klamm.write("orders", numbered(f"current-{codec}"), compression_type=codec)
            written += numbered(f"old-{codec}") + numbered(f"current-{codec}")
        assert old.SARAMA_0_8.scan(klamm, "orders", len(written)) == sorted(written)
        assert sorted(klamm.values("orders")) == sorted(written)


def test_the_admin_client_of_sarama_works_with_its_default_version():
    with Testbed() as bed:
        authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        klamm = bed.klamm(3, {"authorizer.class.name": authorizer, "super.users": "User:ANONYMOUS"})
        assert json.loads(old.SARAMA.run("admin", klamm, "orders")) == {
            "Settings": {"retention.ms": "3600000"},
            "Replicas": 3,
            "Allowed": ["User:billing"],
            "DeletedAcls": 1,
            "StoredCopies": 6,
        }
        eventually("the topic is deleted", lambda: "orders" not in klamm.admin.list_topics(timeout=60).topics)


def test_kafka_go_and_kafka_node_manage_topics():
    with Testbed() as bed:
        klamm = bed.klamm(3)
        for library in [old.KAFKA_GO, old.KAFKA_NODE]:
            library.run("create", klamm, library.name)
            RawClient(bed, klamm).wait_for(library.name)
            assert len(klamm.partitions(library.name)) == 2
        assert klamm.own_settings("kafka-go") == {"retention.ms": "3600000"}
        old.KAFKA_GO.run("delete", klamm, "kafka-go")
        eventually("the topic is deleted", lambda: "kafka-go" not in klamm.admin.list_topics(timeout=60).topics)


def test_an_old_consumer_passes_a_marker_at_the_end_of_an_archived_object():
    with Testbed() as bed:
        klamm = bed.klamm(3, {"klamm.archive.url": f"dir:{bed.directory}/archive"})
        client = RawClient(bed, klamm)
        klamm.cluster.create("orders", segment_bytes=1 << 20, local_retention_ms=1)
        client.wait_for("orders")
        written, markers = [], []
        for number in range(6):
            values = [f"{number}-{place}-{os.urandom(30_000).hex()}" for place in range(10)]
            records = [Record(None, value.encode(), BEGINNING) for value in values]
            markers.append(client.transact("orders", "none", records, commits=True) + len(records))
            written += values
            # The next transaction goes into another object.
            klamm.cluster.wait_until_archived("orders", markers[-1] + 1)
        eventually(
            "the first records are only in the archive",
            lambda: klamm.cluster.status("orders")[0]["local_start"] > markers[2],
        )

        for marker in markers[:-1]:
            # A read of the archive may take longer than the request waits.
            found = eventually(
                f"a record follows {marker}",
                lambda marker=marker: only(client.fetch(2, "orders", marker))["records"].records,
            )
            assert found[0].offset == marker + 1
        for library in [old.SARAMA_0_10, old.SARAMA_0_8]:
            assert library.scan(klamm, "orders", len(written)) == written


def test_a_refused_client_is_named_in_the_log_and_in_a_metric():
    def wait_for_refusal(library, request):
        wait_for_gauge(
            klamm, "klamm_refused_clients", 1, math.inf, address="127.0.0.1", library=library, request=request
        )
        named = f'client=127.0.0.1 library="{library}" request="{request}"'
        eventually(f"the log has {named}", lambda: log_lines(klamm, "WARN a client is refused", named))

    with Testbed() as bed:
        klamm = bed.klamm(3)
        klamm.create("orders", message_downconversion_enable="false")
        klamm.write("orders", ["first"])
        assert not series(klamm, "klamm_refused_clients")

        bed.program("sarama", *old.SARAMA_0_10.command("scan", klamm, "orders", 1))
        wait_for_refusal("sarama", "Fetch v3")

        connection = RawClient(bed, klamm).connect(klamm.brokers[0].port, "billing")
        # Version 3 of ApiVersions names the library. Its header and its body end without tagged fields.
        connection.send_body(wire.API_VERSIONS.key, 3, b"\0\x0bruby-kafka\x061.5.0\0")
        assert connection.receive_frame()
        assert connection.ask(wire.OFFSET_FETCH, 0, group="billing", topics=[]) is None
        wait_for_refusal("ruby-kafka 1.5.0", "OffsetFetch v0")
