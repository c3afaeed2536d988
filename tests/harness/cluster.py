"""Starts brokers and runs `klamm` commands against them."""

import functools
import json
import re
import shutil
import urllib.request

from confluent_kafka.admin import AdminClient

from runner.programs import attempt, binary, environment, eventually, run

from .network import LOOPBACK
from .process import Process, free_port
from .records import QUIET

# Short intervals, so that periodic work happens soon.
SOON = {
    "klamm.archive.interval.ms": 1000,
    "log.retention.check.interval.ms": 200,
    "log.initial.task.delay.ms": 0,
    "log.segment.delete.delay.ms": 0,
    "group.initial.rebalance.delay.ms": 0,
}


@functools.cache
def has_setting(program, name):
    """Whether a binary knows a setting. Earlier releases refuse to start with newer ones."""
    return f"`{name}`" in run(program, "settings")


class Broker:
    """A broker that keeps its directory and ports when it restarts. A setting that is `None` keeps its default."""

    def __init__(self, directory, number, settings, host=LOOPBACK):
        self.host = host
        self.directory = directory / f"broker-{number}"
        self.directory.mkdir()
        self.port, self.peer_port, self.admin_port = free_port(), free_port(), free_port()
        self.settings = settings
        self.program = binary()
        self.disk_mebibytes = None
        self.process = None

    @property
    def address(self):
        return f"{self.host.address}:{self.port}"

    @property
    def peer_address(self):
        return f"{self.host.address}:{self.peer_port}"

    @property
    def admin_address(self):
        return f"{self.host.address}:{self.admin_port}"

    def start(self, **variables):
        words = [self.program, "serve"]
        own = {
            "listeners": f"PLAINTEXT://{self.address}",
            "klamm.admin.listener": self.admin_address,
            "log.dirs": self.directory / "data",
        }
        if has_setting(self.program, "klamm.registry.listeners"):
            own["klamm.registry.listeners"] = ""
        for name, value in (own | self.settings).items():
            if value is not None:
                words += ["--set", f"{name}={value}"]
        if self.disk_mebibytes:
            # A tmpfs that only the broker sees, and that is removed when the broker ends.
            data = own["log.dirs"]
            mount = f"mkdir -p {data} && mount -t tmpfs -o size={self.disk_mebibytes}m tmpfs {data}"
            words = ["unshare", "--mount", "--map-root-user", "sh", "-c", f'{mount} && exec "$@"', "sh", *words]
        with self.host.entered():
            self.process = Process(words, self.directory / "log", env=environment(**variables))
        self.process.wait_for(self.port, self.host.address)

    def kill(self):
        self.process.kill()

    def metric(self, series):
        """Returns the value of a series, which is named as on the page of metrics, with its labels."""
        return float(re.search(rf"^{re.escape(series)} (\S+)", self.metrics(), re.MULTILINE)[1])

    def metrics(self):
        with urllib.request.urlopen(f"http://{self.admin_address}/metrics") as answer:
            return answer.read().decode()


class Cluster:
    """One or more brokers that form a cluster. `own_settings` returns further settings for a broker.
    `hosts` has a zone for each broker; by default, all use the loopback interface.
    `program` replaces the binary under test, for the brokers and for commands."""

    def __init__(
        self,
        directory,
        size,
        settings,
        disk_mebibytes=None,
        data=(),
        own_settings=lambda _broker: {},
        hosts=(),
        program=None,
    ):
        directory.mkdir()
        self.program = program or binary()
        # The properties of librdkafka with which commands and clients log in.
        self.login = {}
        self.brokers = [Broker(directory, number, {}, host) for number, host in enumerate(hosts or [LOOPBACK] * size)]
        seeds = ",".join(broker.peer_address for broker in self.brokers)
        for broker in self.brokers:
            peers = {"klamm.peer.listener": broker.peer_address, "klamm.seed.brokers": seeds}
            broker.program = self.program
            broker.settings = SOON | (peers if size > 1 else {}) | {"default.replication.factor": size} | settings
            broker.settings |= own_settings(broker)
            broker.disk_mebibytes = disk_mebibytes
        for broker, found in zip(self.brokers, data, strict=False):
            shutil.copytree(found, broker.directory / "data")
        for broker in self.brokers:
            broker.start()

    @property
    def addresses(self):
        return ",".join(broker.address for broker in self.brokers)

    def kill(self):
        for broker in self.brokers:
            broker.kill()

    def stop(self):
        """Stops all brokers cleanly."""
        for broker in self.brokers:
            broker.process.stop()

    def klamm(self, *words, **options):
        """Runs a command that must succeed, and returns its output."""
        done = self.try_klamm(*words, **options)
        assert done.returncode == 0, f"klamm {' '.join(map(str, words))}: {done.stderr}"
        return done.stdout

    def try_klamm(self, *words, stdin="", login=None):
        words += tuple(f"-X{name}={value}" for name, value in (login or self.login).items())
        admin = ",".join(broker.admin_address for broker in self.brokers)
        return attempt(self.program, *words, stdin=stdin, limit=None, KLAMM_BOOTSTRAP=self.addresses, KLAMM_ADMIN=admin)

    def recover(self):
        """Recovers a cluster that has just been killed, and returns the warnings."""
        done = self.try_klamm("recover", "--force")
        assert done.returncode == 0, f"klamm recover: {done.stderr}"
        return done.stderr

    def create(self, topic, partitions=1, **settings):
        """Creates an archived topic. `_` in the names of settings stands for `.`."""
        words = ["topic", "create", topic, "--partitions", partitions, "-c", "remote.storage.enable=true"]
        for name, value in settings.items():
            words += ["-c", f"{name.replace('_', '.')}={value}"]
        eventually(f"topic {topic} is created", lambda: self.try_klamm(*words).returncode == 0)

    def leader(self, topic, partition=0, other_than=None):
        """Waits until clients see a leader of the partition, and returns its broker."""
        ports = {broker.port: broker for broker in self.brokers if broker is not other_than}
        addresses = ",".join(broker.address for broker in ports.values())

        def leads():
            client = AdminClient({"bootstrap.servers": addresses, "log_level": QUIET} | self.login)
            told = client.list_topics(topic, 10)
            leader = told.brokers.get(told.topics[topic].partitions[partition].leader)
            return leader and ports.get(leader.port)

        return eventually(f"{topic}-{partition} has a leader", leads)

    def status(self, topic):
        """Returns the archive status of a topic's partitions, as reported by their leaders."""
        partitions = [partition for broker in self.told(topic) for partition in broker["partitions"]]
        return [partition for partition in partitions if partition["topic"] == topic]

    def requests(self, kind):
        """Returns the number of requests to the store since the brokers started: `put`, `get` or `failed`."""
        return sum(broker["requests"][kind] for broker in self.told())

    def told(self, *topic):
        """Returns the archive status of each broker."""
        return [json.loads(line) for line in self.klamm("tier", "status", *topic, "--output", "json").splitlines()]

    def wait_for_rows(self, topic, count, seconds=120):
        """Waits until this number of records is in the topic's table or its error table."""
        self._wait_for(topic, "table", count, seconds)

    def wait_until_archived(self, topic, count, seconds=120):
        self._wait_for(topic, "log", count, seconds)

    def wait_until_caught_up(self, topic):
        """Waits until all records of the topic are archived, and also in its table if it has one."""

        def has_caught_up():
            duties = [(one[duty], one["log_end"]) for one in self.status(topic) for duty in ("log", "table")]
            return all(duty["end"] == end for duty, end in duties if duty)

        eventually(f"{topic} is archived", has_caught_up)

    def wait_until_gone(self, topic, seconds=120):
        """Waits until the brokers have deleted the topic's closed segments from their disks."""

        def are_gone():
            return all(partition["local_start"] > partition["log_end"] * 0.8 for partition in self.status(topic))

        eventually(f"records of {topic} have left the disk", are_gone, seconds)

    def _wait_for(self, topic, duty, count, seconds):
        def are_there():
            ends = [partition[duty]["end"] for partition in self.status(topic) if partition[duty]]
            return sum(ends) >= count

        eventually(f"{count} records of {topic} are in its {duty}", are_there, seconds)
