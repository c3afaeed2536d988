"""Applications with the real old libraries. Their programs are in `clients`."""

from typing import NamedTuple

import tools
from runner.programs import run


class Library(NamedTuple):
    name: str
    # The version of Kafka that the application has configured.
    version: str = "default"

    def command(self, action, side, *words):
        if self.name == "kafka-node":
            return [*tools.kafka_node(), action, side.addresses, *words]
        program = tools.go_clients() if self.name in ("sarama", "kafka-go") else tools.python_clients()
        return [*program, self.name, self.version, action, side.addresses, *words]

    def run(self, action, side, *words):
        return run(*self.command(action, side, *words))

    def write(self, side, topic, values, codec="none"):
        run(*self.command("write", side, topic, codec), stdin="".join(f"{value}\n" for value in values))

    def read(self, side, topic, group, count):
        """Joins a group, reads this many records, commits and leaves. Returns the values, sorted."""
        return sorted(self.run("read", side, topic, group, count).splitlines())

    def scan(self, side, topic, count):
        """Returns the first values of a topic, sorted. Only Sarama does this."""
        return sorted(self.run("scan", side, topic, count).splitlines())


SARAMA = Library("sarama")
SARAMA_0_10 = Library("sarama", "0.10.2.0")
SARAMA_0_8 = Library("sarama", "0.8.2.0")
KAFKA_GO = Library("kafka-go")
KAFKA_NODE = Library("kafka-node")
LIBRDKAFKA = Library("librdkafka")
LIBRDKAFKA_0_9 = Library("librdkafka", "0.9.0")
KAFKA_PYTHON_0_10 = Library("kafka-python", "0.10.1")
KAFKA_PYTHON_0_9 = Library("kafka-python", "0.9")


def numbered(stem, count=50):
    """Returns sorted values, which are long enough to be compressed."""
    return [f"{stem}-{number:04}-{'x' * 50}" for number in range(count)]
