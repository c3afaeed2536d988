"""Three brokers in three racks, and their object store. `benches/relay` uses them, too."""

import collections
import contextlib
import hashlib
import itertools
import json
import shutil
import subprocess
import sys
import tempfile
import threading
import urllib.request
from concurrent.futures import Future
from pathlib import Path

import store_proxy
from confluent_kafka.admin import AdminClient, NewTopic

from harness import network, records
from harness.cluster import Cluster
from harness.process import Process, free_port
from harness.store import ACCESS_KEY, BUCKET, SECRET_KEY, S3Server
from runner.install import go_program
from runner.programs import eventually

BROKERS = 3
MODES = ["none", "spare", "all"]
# Any load is relayed, and a busy machine does not make the store look slow.
ALWAYS_RELAY = {"klamm.relay.min.bytes": 0, "klamm.relay.timeout.ms": 10_000}
RACK_SELECTOR = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}


class Region(contextlib.ExitStack):
    """Ends all servers on exit. Keeps the brokers' logs and data after a failure."""

    def __init__(self):
        super().__init__()
        self.directory = Path(tempfile.mkdtemp(prefix="klamm-relay-"))
        self.zones = []
        self._numbers = itertools.count()
        self.push(self._clean_up)

    def zones_and_bucket(self):
        """Gives the brokers that start later a network namespace each. Returns a bucket outside of these."""
        go_program("versitygw")
        self.zones = self.enter_context(network.zones(BROKERS))
        # In memory, so that the store does not compete for the brokers' disk.
        memory = self.enter_context(tempfile.TemporaryDirectory(prefix="klamm-relay-", dir="/dev/shm"))
        return self.enter_context(contextlib.closing(ProxiedBucket(Path(memory), self.directory / "proxy.log")))

    def cluster(self, settings, own_settings=lambda _broker: {}):
        """Starts brokers 0 to 2 in the racks `zone-0` to `zone-2`."""
        return self.cluster_without_racks(
            settings, lambda broker: {"broker.rack": f"zone-{broker.settings['node.id']}"} | own_settings(broker)
        )

    def cluster_without_racks(self, settings, own_settings=lambda _broker: {}):
        ids = itertools.count()

        def numbered(broker):
            broker.settings["node.id"] = next(ids)
            return own_settings(broker)

        directory = self.directory / f"cluster-{next(self._numbers)}"
        settings = {"klamm.leader.restore.delay.ms": 1000} | settings
        cluster = RelayCluster(directory, BROKERS, settings, own_settings=numbered, hosts=self.zones)
        self.callback(cluster.kill)
        cluster.wait_until_formed()
        return cluster

    def crossed_bytes(self):
        return sum(zone.sent_bytes() for zone in self.zones)

    def _clean_up(self, _kind, error, _trace):
        if isinstance(error, Exception) and any(self.directory.iterdir()):
            error.add_note(f"logs are in {self.directory}")
        else:
            shutil.rmtree(self.directory)


class ProxiedBucket:
    """A bucket of versitygw behind `store_proxy`."""

    URL = f"s3://{BUCKET}/klamm"

    def __init__(self, directory, log):
        self.server = S3Server(directory, "versitygw")
        port = free_port()
        self._endpoint = f"http://{network.OUTSIDE_ADDRESS}:{port}"
        words = [sys.executable, store_proxy.__file__, network.OUTSIDE_ADDRESS, port, self.server.endpoint]
        self._proxy = Process(words, log)
        self._proxy.wait_for(port, network.OUTSIDE_ADDRESS)

    def settings(self, url_setting="klamm.relay.url"):
        return {
            url_setting: self.URL,
            "klamm.archive.s3.endpoint": self._endpoint,
            "klamm.archive.s3.region": "us-east-1",
            "klamm.archive.s3.access.key.id": ACCESS_KEY,
            "klamm.archive.s3.secret.access.key": SECRET_KEY,
        }

    def yield_cores(self):
        """Lets the store run only when a core is free. A real one takes no CPU time from the brokers."""
        for pid in [self._proxy.pid, *self.server.pids()]:
            subprocess.run(["chrt", "--all-tasks", "--idle", "--pid", "0", str(pid)], check=True)

    def set_faults(self, faults):
        urllib.request.urlopen(f"{self._endpoint}/faults", json.dumps(faults).encode()).close()

    def counts(self):
        """Returns the number of each verb and fault, and the `read_bytes` of the reads without a fault."""
        with urllib.request.urlopen(f"{self._endpoint}/counts") as response:
            return collections.Counter(json.load(response))

    def relay_objects(self):
        return self.server.client.list_objects_v2(Bucket=BUCKET, Prefix="klamm/relay/").get("Contents", [])

    def close(self):
        self._proxy.kill()
        self.server.kill()


class RelayCluster(Cluster):
    def create_led_by(self, topic, leaders, settings):
        """Creates a topic with one partition for each broker id in `leaders`, and waits until these lead."""
        admin = AdminClient({"bootstrap.servers": self.addresses, "log_level": records.QUIET})
        replicas = [[(leader + step) % BROKERS for step in range(BROKERS)] for leader in leaders]
        config = {name: str(value) for name, value in settings.items()}
        admin.create_topics([NewTopic(topic, len(leaders), replica_assignment=replicas, config=config)])[topic].result()

        def is_ready():
            partitions = admin.list_topics(timeout=60).topics.get(topic)
            partitions = partitions.partitions.values() if partitions else []
            found = {partition.id: partition.leader for partition in partitions if len(partition.isrs) == BROKERS}
            return found == dict(enumerate(leaders))

        eventually(f"{topic} has its preferred leaders, and all replicas are in sync", is_ready)

    def set_mode(self, topic, mode):
        words = ["config", "set", "topic", topic, f"klamm.relay={mode}"]
        eventually(f"{topic} has klamm.relay={mode}", lambda: self.try_klamm(*words).returncode == 0)

    def wait_until_formed(self):
        eventually(
            "all brokers vote", lambda: len(self.cluster_status().get("votes", {}).get("reached", [])) == BROKERS
        )

    def wait_until_healthy(self):
        self.wait_until_formed()
        eventually("the cluster is healthy", lambda: self.cluster_status().get("well"))

    def cluster_status(self):
        return json.loads(self.try_klamm("cluster", "status", "--output", "json").stdout or "{}")

    def relay_notes(self):
        return [note["text"] for note in self.cluster_status()["notes"] if note["code"] == "relay"]

    def wait_until_replicas_are_equal(self, topic):
        def digests(broker):
            files = segments(broker, topic)
            return {f"{file.parent.name}/{file.name}": hashlib.sha256(file.read_bytes()).digest() for file in files}

        def are_equal():
            first, *others = map(digests, self.brokers)
            return first and all(other == first for other in others)

        eventually(f"all replicas of {topic} have the same .log files", are_equal)

    def replicated_bytes(self, topic):
        """Waits until the topic has the same size on all brokers, and returns this size."""

        def common_size():
            sizes = {log_bytes(broker, topic) for broker in self.brokers}
            return len(sizes) == 1 and sizes

        return eventually(f"all replicas of {topic} have the same size", common_size).pop()


def fetched_bytes(broker):
    return broker.metric("klamm_fetched_bytes_total")


def log_bytes(broker, topic):
    return sum(file.stat().st_size for file in segments(broker, topic))


def segments(broker, topic):
    return sorted(broker.directory.glob(f"data/{topic}-*/*.log"))


@contextlib.contextmanager
def writing(write, rate):
    """Calls `write` on a thread, with numbers that end with the block. Yields the list of the numbers so far."""
    is_over = threading.Event()
    outcome = Future()
    taken = []

    def numbers():
        for number in records.paced(itertools.count(), rate):
            if is_over.is_set():
                return
            taken.append(number)
            yield number

    def run():
        try:
            outcome.set_result(write(numbers()))
        except Exception as error:
            outcome.set_exception(error)

    # A daemon, so that a failed test does not wait for a producer whose brokers are dead.
    threading.Thread(target=run, daemon=True).start()
    try:
        yield taken
    finally:
        is_over.set()
    outcome.result()


def producing(cluster, topic, partitions=1, rate=500):
    """Produces records of a kilobyte during a block. Fails unless all are acknowledged."""
    settings = {"linger.ms": 100, "reconnect.backoff.max.ms": 500}
    return writing(
        lambda numbers: records.produce(cluster, topic, numbers, partitions, records.noise, **settings), rate
    )


def assert_holds(cluster, topic, numbers, partitions=1):
    """Checks that a consumer of committed records gets exactly these records, in order."""
    for partition in range(partitions):
        expected = [records.noise(number) for number in numbers if number % partitions == partition]
        found = [message.value().decode() for message in records.consume_all(cluster, topic, partition)]
        assert expected and found == expected, (
            f"{topic}-{partition} differs: {len(found)} records for {len(expected)}, "
            f"{len(set(expected) - set(found))} lost, {len(found) - len(set(found))} duplicated"
        )
