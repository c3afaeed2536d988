"""Runs Kafka's command line tools."""

import subprocess

from .install import kafka_tools


def run(tool, *words, standard_input=None):
    """Runs a tool, given by its class such as `org.apache.kafka.tools.consumer.ConsoleConsumer`, and returns its
    output."""
    command = ["java", "-Xmx512M", "-XX:TieredStopAtLevel=1", "-cp", kafka_tools(), tool, *map(str, words)]
    done = subprocess.run(command, check=False, input=standard_input, capture_output=True, text=True)
    assert done.returncode == 0, f"{tool} exited with {done.returncode}: {(done.stderr or done.stdout)[-1000:]}"
    return done.stdout
