"""The two clusters of docs/standby.md, with all their ports, and the commands of that page."""

import json
import secrets
import urllib.request
from typing import NamedTuple

from manuals import commands, repeat

from harness.process import free_port
from harness.store import Directory
from runner.programs import eventually

TABLE = [
    "remote.storage.enable=true",
    "klamm.table.enable=true",
    "klamm.table.flush.ms=1000",
    "klamm.table.value.format=raw",
]


class Manual(NamedTuple):
    """The commands of the page, in its order."""

    mirror: str
    mirror_back: str
    switch: str
    force: str
    resync: str
    switch_after_resync: str
    subscribe: str
    show_subscription: str

    @classmethod
    def read(cls):
        return cls(*(line.partition("#")[0] for line in commands("standby.md")))

    @property
    def switch_back(self):
        """The page says to run the command with `west` and `east` exchanged."""
        return "east".join(part.replace("east", "west") for part in self.switch.split("west"))


class Regions:
    """Two clusters with a common secret. Each has an archive, a registry, and ports for devices."""

    def __init__(self, bed, west_size, east_size, settings=None, program=None):
        self._bed = bed
        self._program = program
        self._settings = {
            "klamm.cluster.secret": secrets.token_hex(),
            "klamm.push.allow": "127.0.0.1",
            "klamm.mqtt.rules": "site/# -> orders key={topic}",
        } | (settings or {})
        self.stores = {}
        self.west = self._start(west_size)
        self.east = self._start(east_size)

    def _start(self, size):
        def ports(_broker):
            return {f"klamm.{port}.listeners": f"127.0.0.1:{free_port()}" for port in ["ingest", "mqtt", "registry"]}

        store = Directory(self._bed.path("store"))
        store.directory.mkdir(parents=True)
        side = self._bed.klamm(size, self._settings | store.settings(), own_settings=ports, program=self._program)
        self.stores[side] = store
        return side

    def with_addresses(self, line):
        return line.replace("west:9092", self.west.addresses).replace("east:9092", self.east.addresses)

    def run(self, line):
        """Runs a command of the manual until it succeeds."""
        repeat(self.with_addresses(line), self._bed.directory)


def address(side, port):
    """`port` is `ingest`, `mqtt` or `registry`."""
    return side.brokers[0].settings[f"klamm.{port}.listeners"]


def ask_registry(side, path, body=None):
    """Repeats a request until it succeeds, and returns the response."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(
        f"http://{address(side, 'registry')}{path}", data, {"Content-Type": "application/json"}
    )

    def attempt():
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return json.load(response)
        except OSError:
            return None

    return eventually(f"the registry answers {path}", attempt)


def wait_for_subscription(side, name, state):
    """The state of a subscription that does not exist is `None`."""

    def has_state():
        done = side.cluster.try_klamm("push", "status", name, "--output", "json")
        return (json.loads(done.stdout)["state"] if done.returncode == 0 else None) == state

    eventually(f"the subscription {name} is in the state {state}", has_state)
