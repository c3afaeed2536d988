"""Runs Kafka's command line tools."""

from runner import programs

from .install import kafka_jars


def run(tool, *words, standard_input=""):
    """Runs a tool, given by its class such as `org.apache.kafka.tools.consumer.ConsoleConsumer`, and returns its
    output."""
    java = ["java", "-Xmx512M", "-XX:TieredStopAtLevel=1", "-cp", kafka_jars("tools")]
    return programs.run(*java, tool, *words, stdin=standard_input, limit=None)
