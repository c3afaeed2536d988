"""Terraform's provider for Kafka, which OpenTofu runs, and a lag monitor."""

import io
import json

import wire
from raw import LATEST, on, only

import tools
from runner.programs import attempt, run

SOURCE = "registry.opentofu.org/mongey/kafka"
# The exit codes of `plan -detailed-exitcode`.
NO_CHANGES = 0
CHANGES = 2


class Terraform:
    """A file with topics, and its state. `topics` has the arguments of each resource `kafka_topic`."""

    def __init__(self, directory, topics):
        directory.mkdir()
        self.topics = topics
        self._directory = directory
        self._command = [tools.opentofu(), f"-chdir={directory}"]
        # With this override, OpenTofu contacts no registry.
        own = directory / "tofurc"
        own.write_text(f'provider_installation {{\n dev_overrides {{\n "{SOURCE}" = "{tools.provider()}"\n }}\n}}\n')
        self._variables = {"TF_CLI_CONFIG_FILE": own, "TF_IN_AUTOMATION": 1, "HOME": directory}

    def apply(self, side):
        run(*self._command, "apply", "-auto-approve", *self._options(side), **self._variables)

    def differences(self, side):
        """Returns the plan, or `None` if it changes nothing."""
        done = attempt(*self._command, "plan", "-detailed-exitcode", *self._options(side), **self._variables)
        assert done.returncode in (NO_CHANGES, CHANGES), done.stdout + done.stderr
        return done.stdout if done.returncode == CHANGES else None

    def _options(self, side):
        file = {
            "terraform": {"required_providers": {"kafka": {"source": SOURCE}}},
            "provider": {"kafka": {"bootstrap_servers": side.addresses.split(","), "tls_enabled": False}},
            "resource": {"kafka_topic": {name: {"name": name, **topic} for name, topic in self.topics.items()}},
        }
        (self._directory / "main.tf.json").write_text(json.dumps(file))
        return ["-no-color", "-input=false"]


COMMIT_KEYS = (0, 1)
COMMIT_KEY = wire.parse("group:str topic:str partition:i32", 0)
COMMIT_VALUES = (0, 1, 3)


def lags(client):
    """Returns the lag of each group, as Burrow up to 1.9.3 finds it. This is a stand-in for that program.

    Burrow reads the commits from `__consumer_offsets`, and discards those in a version that it does not know. It gets
    the ends of the partitions with ListOffsets 0."""
    commits = {}
    for record in client.side.records("__consumer_offsets"):
        key = io.BytesIO(record.key)
        if wire.decode("i16", key) not in COMMIT_KEYS or not record.value:
            continue
        value = io.BytesIO(record.value)
        if wire.decode("i16", value) in COMMIT_VALUES:
            commits[tuple(wire.decode(COMMIT_KEY, key).values())] = wire.decode("i64", value)

    found = {}
    for (group, topic, index), offset in commits.items():
        request = {"replica": -1, "topics": on(topic, index, time=LATEST, count=1)}
        (end,) = only(client.ask(client.leader(topic, index), wire.LIST_OFFSETS, 0, **request))["offsets"]
        found[group] = found.get(group, 0) + end - offset
    return found
