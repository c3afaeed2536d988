"""Brokers and commands on arm64, with kcat and with Klamm on x86-64."""

import contextlib
import secrets
import struct
from collections.abc import Iterator
from pathlib import Path

from binaries import ARM64, X86_64, klamm
from harness.process import Process, free_port
from runner.programs import attempt, eventually, need, run
from runner.suite import scratch

# By their numbers in a record batch.
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
KCAT = "kcat"
# An emulated binary without optimisation is slow.
TIMEOUT = ["--timeout", "100s"]


class Broker:
    """Keeps its data and ports when it restarts, with any architecture."""

    def __init__(self) -> None:
        self.folder, self.port = scratch(), free_port()
        self.address, self.admin = f"127.0.0.1:{self.port}", f"127.0.0.1:{free_port()}"
        self.options: list[object] = []
        self.settings: dict[str, object] = {
            "listeners": f"PLAINTEXT://{self.address}",
            "klamm.admin.listener": self.admin,
            "klamm.peer.listener": f"127.0.0.1:{free_port()}",
            "klamm.http.listeners": "",
            "klamm.registry.listeners": "",
            "log.dirs": self.folder / "data",
            "offsets.topic.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
        }
        self.process: Process | None = None

    def start(self, arch: str) -> None:
        settings = [f"--set={name}={value}" for name, value in self.settings.items()]
        self.process = Process([*klamm(arch), "serve", *self.options, *settings], self.folder / "log", cwd=self.folder)

    def await_health(self, *login: object) -> None:
        self.process.wait_for(self.port)
        run(*klamm(X86_64), "cluster", "health", "--wait", "100s", "--admin", self.admin, *login)

    def batches(self, partition: str) -> list[bytes]:
        """Returns the record batches in the files of a partition."""
        data = b"".join(file.read_bytes() for file in sorted((self.folder / "data" / partition).glob("*.log")))
        found = []
        # A segment can end with zeros.
        while len(data) >= 12 and (length := struct.unpack_from(">i", data, 8)[0]):
            found.append(data[: 12 + length])
            data = data[12 + length :]
        return found


def test_kcat_and_the_command_line_exchange_records_with_all_codecs():
    with brokers(1) as (broker,):
        broker.start(ARM64)
        broker.await_health()
        for number, codec in enumerate(CODECS):
            for producer, consumer in [(KCAT, ARM64), (ARM64, KCAT)]:
                topic = f"{codec}-from-{producer}"
                sent = produce(producer, broker.address, topic, codec)
                assert consume(consumer, broker.address, topic) == sent, topic
                # A client does not compress a batch that would not get smaller.
                used = {batch[22] & 7 for batch in broker.batches(f"{topic}-0")}
                assert number in used and used <= {0, number}, (topic, used)


def test_clients_log_in_over_tls():
    with brokers(1) as (broker,):
        broker.folder /= "secured"
        run(*klamm(ARM64), "secure", "init", "--brokers", broker.address, "--dir", broker.folder)
        broker.options = ["--config", "127.0.0.1/server.properties"]
        broker.settings["listeners"] = f"SASL_SSL://{broker.address}"
        broker.start(ARM64)
        login = ["-F", broker.folder / "admin.librdkafka", "-X", f"ssl.ca.location={broker.folder}/ca.pem"]
        broker.await_health(*login)
        for producer, consumer in [(KCAT, ARM64), (ARM64, KCAT)]:
            sent = produce(producer, broker.address, producer, "none", *login)
            assert consume(consumer, broker.address, producer, *login) == sent
        done = attempt(*klamm(ARM64), "topic", "list", *TIMEOUT, *login, "-X", "sasl.password=wrong")
        assert done.returncode > 0 and "invalid credentials" in done.stderr, done.stderr


def test_a_killed_broker_keeps_its_records():
    with brokers(1) as (broker,):
        sent = []
        for _ in range(3):
            broker.start(ARM64)
            broker.await_health()
            sent += produce(KCAT, broker.address, "orders", "lz4")
            assert consume(KCAT, broker.address, "orders") == sent
            broker.process.kill()


def test_each_architecture_continues_the_log_directory_of_the_other():
    with brokers(1) as (broker,):
        sent, unread = [], []
        # Each direction after a clean stop, which writes checkpoints, and after a kill.
        rounds = [(X86_64, Process.stop), (ARM64, Process.stop), (X86_64, Process.kill), (ARM64, Process.kill)]
        for arch, end in [*rounds, (X86_64, Process.stop)]:
            broker.start(arch)
            broker.await_health()
            if sent:
                assert consume(KCAT, broker.address, "orders") == sent, arch
                assert consume(arch, broker.address, "orders", "--group", "readers") == unread, arch
            unread = produce(arch, broker.address, "orders", "zstd")
            sent += unread
            end(broker.process)


def test_a_cluster_of_both_architectures_survives_the_loss_of_each_broker():
    arches, secret = [ARM64, X86_64, ARM64], secrets.token_hex(32)
    with brokers(3) as cluster:
        seeds = ",".join(str(broker.settings["klamm.peer.listener"]) for broker in cluster)
        for broker, arch in zip(cluster, arches, strict=True):
            broker.settings |= {"klamm.seed.brokers": seeds, "default.replication.factor": 3}
            broker.settings["klamm.cluster.secret"] = secret
            broker.start(arch)
        for broker in cluster:
            broker.await_health()
        addresses = ",".join(broker.address for broker in cluster)
        sent = produce(KCAT, addresses, "orders", "gzip")
        for broker, arch in zip(cluster, arches, strict=True):
            broker.process.kill()
            sent += produce(KCAT, addresses, "orders", "gzip")
            assert consume(KCAT, addresses, "orders") == sent
            broker.start(arch)
            broker.await_health()
        logs = eventually("all replicas are equal", lambda: equal_replicas(cluster, "orders-0"))
        assert sum(struct.unpack_from(">i", batch, 57)[0] for batch in logs) == len(sent)


def equal_replicas(cluster: list[Broker], partition: str) -> list[bytes] | None:
    first, *others = (broker.batches(partition) for broker in cluster)
    return first if all(other == first for other in others) else None


@contextlib.contextmanager
def brokers(count: int) -> Iterator[list[Broker]]:
    """An exception in the block gets the ends of the brokers' logs."""
    need(KCAT)
    created = [Broker() for _ in range(count)]
    try:
        yield created
    except Exception as error:
        for broker in created:
            if broker.process:
                error.add_note(Path(broker.process.log).read_text()[-3000:])
        raise
    finally:
        for broker in created:
            if broker.process:
                broker.process.kill()


def produce(client: str, addresses: str, topic: str, codec: str, *options: object) -> list[str]:
    """Writes and returns records that differ from all earlier ones. `client` is kcat or an architecture."""
    # Bytes above 127 would show code that takes `char` for signed.
    mark, filler = secrets.token_hex(4), "\N{EURO SIGN}"
    records = [f"{mark} {number} {filler * (number % 80)}" for number in range(1000)]
    command = [KCAT, "-P", "-t", topic] if client == KCAT else [*klamm(client), "produce", topic, *TIMEOUT]
    words = [*options, "-b", addresses, "-z", codec, "-X", "enable.idempotence=true"]
    run(*command, *words, stdin="".join(f"{record}\n" for record in records))
    return records


def consume(client: str, addresses: str, topic: str, *options: object) -> list[str]:
    command = [KCAT, "-C", "-t", topic] if client == KCAT else [*klamm(client), "consume", topic, *TIMEOUT]
    return run(*command, *options, "-b", addresses, "-e", "-X", "check.crcs=true").splitlines()
