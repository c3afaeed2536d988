"""Apache Kafka's jars and clients in Go, installed on first use."""

from runner.install import HOME, lock, once
from runner.programs import ROOT, need, run

GO_CLIENTS = ROOT / "tests/conformance/clients/go"
MAVEN = ROOT / "tests/conformance/clients/maven"
# A Kafka Streams application, which runs with `kafka_jars("streams")`.
STREAMS_APPLICATION = ROOT / "tests/harness/Totals.java"


def kafka_jars(part):
    """Returns the class path of a part of Kafka: `kafka`, `tools`, `streams` or `connect`."""
    copy = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-f", MAVEN / part / "pom.xml"]
    return once(f"kafka-{part}", lambda folder: run(*copy, f"-Dcache={folder}", limit=None)) / part / "*"


def go_client(name):
    """Builds one of the programs in the folder `cmd` of `GO_CLIENTS`. This takes a second if nothing has changed."""
    with lock(name):
        run(need("go"), "build", "-C", GO_CLIENTS, "-mod=readonly", "-o", HOME / name, f"./cmd/{name}", limit=None)
    return HOME / name
