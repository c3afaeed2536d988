"""Real clients with their own retries, behind a link that throttles, stalls and cuts. `SEED` chooses its faults."""

import collections
import os
import re
import sys

import boto3
import devices
from botocore.config import Config
from faulty_link import FaultyLink
from testbed import Testbed

from harness.process import Process, free_port
from runner.programs import eventually, need, run

SEED = os.environ.get("SEED", "1")
COUNT = 600
RULES = "data -> data, state/+ -> events retain=states"
SECONDS = 600


class Roamer:
    """A device behind a link of its own."""

    def __init__(self, bed, name, qos, bytes_between_faults=range(20, 900)):
        self.bed = bed
        self.name = name
        self.qos = qos
        ports = [broker.mqtt_port for broker in bed.brokers]
        self.link = bed.enter_context(FaultyLink(ports, 32_000, f"{SEED} {name}", bytes_between_faults))

    def start(self, *words):
        self.process = Process(words, self.bed.directory / f"{self.name}.log")
        self.bed.callback(self.process.kill)

    def acknowledged(self):
        """The numbers, once all messages have their outcomes."""
        assert self.process.is_running(), self.name
        outcomes = re.findall(r"^(failed )?(\d+)$", self.process.log.read_text(), re.MULTILINE)
        return len(outcomes) >= COUNT and {int(number) for has_failed, number in outcomes if not has_failed}

    def written(self):
        records = self.bed.records("data")
        return collections.Counter(int(record.value) for record in records if record.key == self.name.encode())


class Bridge(Roamer):
    def __init__(self, bed, version, qos):
        # Fewer faults, because it needs six seconds to reconnect.
        super().__init__(bed, f"bridge-{version}-{qos}", qos, range(20, 3_000))
        port, configuration = free_port(), bed.directory / f"{self.name}.conf"
        configuration.write_text(
            f"user root\nlistener {port} 127.0.0.1\nallow_anonymous true\nmax_inflight_messages 5\n"
            f"connection klamm\naddress 127.0.0.1:{self.link.port}\nremote_clientid {self.name}\n"
            f"bridge_protocol_version {version}\nnotification_topic state/{self.name}\n"
            f"keepalive_interval 5\nrestart_timeout 1\ntopic data out {qos}\n"
        )
        self.start(need("/usr/sbin/mosquitto"), "-c", configuration)
        self.process.wait_for(port)
        lines = "".join(f"{number}\n" for number in range(COUNT))
        # With more in flight than it allows, Mosquitto itself drops messages with QoS 2.
        run(need("mosquitto_pub"), "-h", "127.0.0.1", "-p", port, "-M", 1, "-q", qos, "-t", "data", "-l", stdin=lines)

    def acknowledged(self):
        """It forwards in order, and tells nobody about acknowledgements."""
        return COUNT - 1 in self.written() and set(range(COUNT))


def library_device(bed, library, command, version, qos):
    device = Roamer(bed, f"{library}-{version}-{qos}", qos)
    device.start(*command, device.link.port, device.name, version, qos, COUNT)
    return device


def test_each_acknowledged_message_is_written_and_each_last_state_is_right():
    libraries = [
        ("paho", [sys.executable, devices.CLIENTS / "roam.py"], [4, 5]),
        ("js", [*devices.node_command("roam.cjs"), "mqtt"], [4, 5]),
        ("old-js", [*devices.node_command("roam.cjs"), "mqtt-old"], [4]),
        ("hivemq", devices.java_command("Roam.java"), [5]),
    ]
    with Testbed(3, klamm_mqtt_rules=RULES) as bed:
        for topic in ["data", "events", "states"]:
            bed.create(topic, 3)
        fleet = []
        for qos in [1, 2]:
            for library, command, versions in libraries:
                fleet += [library_device(bed, library, command, version, qos) for version in versions]
        fleet += [Bridge(bed, "mqttv311", 2), Bridge(bed, "mqttv50", 1)]

        duplicates = collections.Counter()
        for device in fleet:
            acknowledged = eventually(f"{device.name} has sent everything", device.acknowledged, SECONDS)
            device.link.calm_down()
            written = device.written()
            assert len(acknowledged) > COUNT / 2 and acknowledged <= set(written), (
                device.name,
                acknowledged - set(written),
            )
            duplicates[device.qos] += written.total() - len(written)

        def have_state(value):
            states = {record.key.decode(): record.value for record in bed.records("states")}
            return states == {f"state/{device.name}": value for device in fleet}

        # No connection is left that could still write its will.
        bed.wait_for_mqtt_connections(len(fleet))
        eventually("all devices are online", lambda: have_state(b"1"))
        for device in fleet:
            device.process.kill()
        bed.wait_for_mqtt_connections(0)
        assert have_state(b"0")
        faults = sum((device.link.faults for device in fleet), collections.Counter())
        assert duplicates[1] > 0, "acknowledgements were lost"
        return f"faults: {dict(faults)}; duplicates by QoS: {dict(duplicates)}"


def test_each_record_that_boto3_has_put_is_written():
    with Testbed(3) as bed:
        bed.create("t", 3)
        link = bed.enter_context(
            FaultyLink([broker.http_port for broker in bed.brokers], 500_000, SEED, range(300_000))
        )
        config = Config(connect_timeout=5, read_timeout=5, retries={"total_max_attempts": 20})
        kinesis = boto3.client("kinesis", endpoint_url=f"http://127.0.0.1:{link.port}", config=config)
        acknowledged = {}
        for batch in range(50):
            entries = [{"PartitionKey": f"{batch}-{number}", "Data": os.urandom(1_000)} for number in range(30)]
            results = kinesis.put_records(StreamName="t", Records=entries)["Records"]
            for entry, result in zip(entries, results, strict=True):
                acknowledged[int(result["ShardId"][-12:]), int(result["SequenceNumber"])] = entry["Data"]
        written = {(record.partition, record.offset): record.value for record in bed.records("t")}
        assert len(acknowledged) == 1_500 and acknowledged.items() <= written.items()
        return f"faults: {dict(link.faults)}"
