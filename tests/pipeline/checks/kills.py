"""Leaders are killed while devices write through all three brokers. Every acknowledged record is there."""

import collections
import contextlib
import http.client
import itertools
import threading

import boto3
import paho.mqtt.client as mqtt
from botocore.exceptions import BotoCoreError, ClientError
from testbed import Testbed

from runner.programs import eventually


class Load(contextlib.AbstractContextManager):
    """Calls each writer again and again. It gets its name and a number, and adds to `acknowledged`."""

    def __init__(self, **writers):
        self.acknowledged = {name: [] for name in writers}
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._write, args=one) for one in writers.items()]
        for thread in self._threads:
            thread.start()

    def __exit__(self, *_):
        self._is_over.set()
        for thread in self._threads:
            thread.join()

    def _write(self, name, writer):
        for number in itertools.takewhile(lambda _: not self._is_over.is_set(), itertools.count()):
            with contextlib.suppress(OSError, http.client.HTTPException, BotoCoreError, ClientError):
                writer([f"{name} {number} {n}" for n in range(20)], number, self.acknowledged[name])

    def wait_for_progress(self):
        goals = {name: len(values) + 400 for name, values in self.acknowledged.items()}
        eventually("all write", lambda: all(len(self.acknowledged[name]) > goals[name] for name in goals))


def over_http(bed):
    def write(values, number, acknowledged):
        records = [{"key": value, "value": value} for value in values]
        response = bed.post("/v1/topics/t/records", records, broker=bed.brokers[number % 3])
        if response.status in {200, 207}:
            failed = {error["index"] for error in response.json().get("errors", [])}
            acknowledged += [value for index, value in enumerate(values) if index not in failed]

    return write


def exactly_once(bed):
    """Sends every request twice, to different brokers."""

    def write(_values, number, acknowledged):
        values = [f"once {len(acknowledged) + n}" for n in range(20)]
        headers = {"Klamm-Producer": "once", "Klamm-Epoch": 0, "Klamm-Sequence": len(acknowledged)}
        records = [{"value": value} for value in values]
        brokers = [bed.brokers[(number + n) % 3] for n in range(2)]
        if [bed.post("/v1/topics/t/records", records, headers=headers, broker=one).status for one in brokers][1] == 200:
            acknowledged += values

    return write


def with_boto3(bed):
    clients = [boto3.client("kinesis", endpoint_url=bed.url(broker=broker)) for broker in bed.brokers]

    def write(values, number, acknowledged):
        entries = [{"PartitionKey": value, "Data": value} for value in values]
        put = clients[number % 3].put_records(StreamName="t", Records=entries)
        acknowledged += [value for value, one in zip(values, put["Records"], strict=True) if "ErrorCode" not in one]

    return write


def with_paho(bed, broker):
    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, f"device-{broker.mqtt_port}")
    client.connect("127.0.0.1", broker.mqtt_port)
    client.loop_start()
    bed.callback(client.loop_stop)
    bed.callback(client.disconnect)

    def write(values, _number, acknowledged):
        sent = [(value, client.publish(value, value, 1)) for value in values]
        for value, message in sent:
            with message._condition:
                if message._condition.wait_for(lambda message=message: message._published, 10):
                    acknowledged.append(value)

    return write


def test_no_acknowledged_record_is_lost():
    with Testbed(3, klamm_mqtt_rules="# -> t key={topic}") as bed:
        bed.create("t", 6)
        writers = {f"mqtt-{n}": with_paho(bed, broker) for n, broker in enumerate(bed.brokers)}
        with Load(http=over_http(bed), once=exactly_once(bed), boto3=with_boto3(bed), **writers) as load:
            for partition in range(3):
                load.wait_for_progress()
                leader = bed.cluster.leader("t", partition)
                leader.kill()
                bed.cluster.leader("t", partition, other_than=leader)
                leader.start()
                bed.wait_for(leader)
            load.wait_for_progress()
        values = [value.decode() for value in bed.values("t")]
        counts = collections.Counter(values)
        for name, acknowledged in load.acknowledged.items():
            assert not [value for value in acknowledged if value not in counts], f"records of {name} are lost"
        once = [value for value in values if value.startswith("once")]
        assert once == [f"once {n}" for n in range(len(once))]
        # This writer repeats nothing, so a duplicate would be the work of a broker.
        assert {count for value, count in counts.items() if value.startswith("http")} == {1}
        return f"{len(values)} records, {len(values) - len(counts)} of them repeated by their devices"
