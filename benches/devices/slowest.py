"""The largest request of each protocol, each over its own link of 256 kbit/s."""

import concurrent.futures
import os
import time
import types
import urllib.request
from collections.abc import Callable

import boto3
from botocore.config import Config
from faulty_link import FaultyLink
from packets import ACKNOWLEDGED, RawDevice, publish
from testbed import Testbed

BYTES_PER_SECOND = 32_000
MIB = 1 << 20


def kinesis(port: int) -> None:
    config = Config(connect_timeout=900, read_timeout=900, retries={"total_max_attempts": 1})
    client = boto3.client("kinesis", endpoint_url=f"http://127.0.0.1:{port}", config=config)
    records = [{"PartitionKey": "k", "Data": os.urandom(MIB - 1)}] * 10
    assert client.put_records(StreamName="mqtt", Records=records)["FailedRecordCount"] == 0


def http(port: int) -> None:
    body = (b"x" * 1_023 + b"\n") * 10_240
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/v1/topics/mqtt/records?format=lines", body) as response:
        assert response.status == 200


def mqtt(port: int) -> None:
    around = len(publish(bytes(MIB))) - MIB
    with RawDevice(types.SimpleNamespace(mqtt_port=port)) as device:
        assert device.exchange(publish(os.urandom(MIB - around))) == ACKNOWLEDGED


def over_slow_link(send: Callable[[int], None], port: int) -> str:
    with FaultyLink([port], BYTES_PER_SECOND) as link:
        began = time.monotonic()
        send(link.port)
        return f"{send.__name__}: written after {time.monotonic() - began:.0f} s"


def main() -> None:
    with Testbed(3) as bed, concurrent.futures.ThreadPoolExecutor() as pool:
        bed.create("mqtt")
        broker = bed.brokers[0]
        ports = [broker.mqtt_port, broker.http_port, broker.http_port]
        print(*pool.map(over_slow_link, [mqtt, http, kinesis], ports), sep="\n")
