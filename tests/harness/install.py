"""Apache Kafka's jars, installed on first use."""

from runner.install import once
from runner.programs import ROOT, run

MAVEN = ROOT / "tests/conformance/clients/maven"
# A Kafka Streams application, which runs with `kafka_jars("streams")`.
STREAMS_APPLICATION = ROOT / "tests/harness/Totals.java"


def kafka_jars(part):
    """Returns the class path of a part of Kafka: `kafka`, `tools`, `streams` or `connect`."""
    copy = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-f", MAVEN / part / "pom.xml"]
    return once(f"kafka-{part}", lambda folder: run(*copy, f"-Dcache={folder}", limit=None)) / part / "*"
