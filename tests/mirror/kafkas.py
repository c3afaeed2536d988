"""Clusters of Apache Kafka."""

import base64
import os
from pathlib import Path

from harness.install import kafka_jars
from harness.process import Process, free_port
from runner.install import digest, once
from runner.programs import OLD_JAVA, run

HERE = Path(__file__).parent
JAVA = ["java", "-Xmx512M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

# Short intervals, and few partitions, so that a test does not wait.
SOON = {
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "log.cleaner.backoff.ms": 200,
    "log.cleaner.dedupe.buffer.size": 4 << 20,
    "log.index.size.max.bytes": 1 << 18,
    "replica.lag.time.max.ms": 10_000,
    "auto.create.topics.enable": "false",
}


def jars(version):
    if version == "4.4":
        return kafka_jars("kafka")
    pom = HERE / "sources" / version / "pom.xml"
    copy = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-f", pom]
    name = f"kafka-{version}-{digest(pom.read_text())}"
    return once(name, lambda folder: run(*copy, f"-DoutputDirectory={folder}", limit=None)) / "*"


def java(version):
    """Returns the command of a Java that can run this version."""
    return JAVA if version == "4.4" else [OLD_JAVA, *JAVA[1:]]


def classes():
    """Compiles the programs and plugins in `clients`, and returns their folder."""
    files = sorted((HERE / "clients").glob("*.java"))
    name = f"mirror-classes-{digest(''.join(file.read_text() for file in files))}"
    # Old brokers load the plugins.
    javac = ["javac", "--release", "17", "-cp", kafka_jars("tools")]
    return once(name, lambda folder: run(*javac, "-d", folder, *files, limit=None))


class KafkaBroker:
    def __init__(self, directory, number, command):
        self.directory = directory / f"broker-{number}"
        self.directory.mkdir()
        self.number, self.port, self.controller_port = number, free_port(), free_port()
        self.file = self.directory / "server.properties"
        self._command = command
        self.process = None

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def launch(self):
        log = f"-Dlog4j2.configurationFile={HERE / 'sources/log4j2.properties'}"
        self.process = Process([*self._command, log, "kafka.Kafka", self.file], self.directory / "log")

    def start(self):
        self.launch()
        self.process.wait_for(self.port)

    def kill(self):
        self.process.kill()


class Kafka:
    """`listeners` are further ones of the first broker, as names with their protocols."""

    def __init__(self, directory, version, size=1, listeners=None, settings=None):
        directory.mkdir()
        command = [*java(version), "-cp", f"{jars(version)}:{classes()}"]
        self.brokers = [KafkaBroker(directory, number, command) for number in range(size)]
        self.ports = {name: free_port() for name in listeners or {}}
        self._zookeeper = None
        protocols = {"PLAINTEXT": "PLAINTEXT", "CONTROLLER": "PLAINTEXT"} | (listeners or {})
        common = SOON | {
            "listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
            "inter.broker.listener.name": "PLAINTEXT",
            "default.replication.factor": size,
            "offsets.topic.replication.factor": size,
            "transaction.state.log.replication.factor": size,
            "transaction.state.log.min.isr": 1,
            "share.coordinator.state.topic.replication.factor": size,
            "share.coordinator.state.topic.min.isr": 1,
            "min.insync.replicas": min(size, 2),
        }
        common |= self._with_zookeeper(directory, command) if version == "2.8" else self._with_quorum()
        cluster_id = base64.urlsafe_b64encode(b"k" + os.urandom(15)).decode().rstrip("=")
        for broker in self.brokers:
            ports = {"PLAINTEXT": broker.port} | (self.ports if broker.number == 0 else {})
            advertised = ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())
            own = {"log.dirs": broker.directory / "data", "advertised.listeners": advertised}
            if self._zookeeper:
                own |= {"broker.id": broker.number, "listeners": advertised}
            else:
                controller = f"CONTROLLER://127.0.0.1:{broker.controller_port}"
                own |= {"node.id": broker.number, "listeners": f"{advertised},{controller}"}
            broker.file.write_text(
                "".join(f"{name}={value}\n" for name, value in (common | own | (settings or {})).items())
            )
            if not self._zookeeper:
                run(*command, "kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", broker.file)
        for broker in self.brokers:
            broker.launch()
        for broker in self.brokers:
            broker.process.wait_for(broker.port)

    def _with_quorum(self):
        voters = ",".join(f"{broker.number}@127.0.0.1:{broker.controller_port}" for broker in self.brokers)
        return {
            "process.roles": "broker,controller",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "broker.session.timeout.ms": 4000,
            "broker.heartbeat.interval.ms": 500,
        }

    def _with_zookeeper(self, directory, command):
        port, file = free_port(), directory / "zookeeper.properties"
        file.write_text(
            f"clientPort={port}\nclientPortAddress=127.0.0.1\ndataDir={directory}\nadmin.enableServer=false\n"
        )
        server = "org.apache.zookeeper.server.ZooKeeperServerMain"
        self._zookeeper = Process([*command, server, file], directory / "zookeeper.log")
        self._zookeeper.wait_for(port)
        return {"zookeeper.connect": f"127.0.0.1:{port}"}

    @property
    def addresses(self):
        return ",".join(broker.address for broker in self.brokers)

    def kill(self):
        for process in [*self.brokers, self._zookeeper]:
            if process:
                process.kill()
