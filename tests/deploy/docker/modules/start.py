"""Starts an image with Python's module, and runs a command against it."""

import os
import subprocess
import sys

from testcontainers.community.kafka import KafkaContainer

with KafkaContainer(sys.argv[1]) as kafka:
    subprocess.run(sys.argv[2:], check=True, env=os.environ | {"KLAMM_BOOTSTRAP": kafka.get_bootstrap_server()})
