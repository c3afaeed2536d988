"""Uploads that take long, or stop halfway."""

import base64
import contextlib
import json
import os

import boto3
from botocore.config import Config
from faulty_link import FaultyLink
from packets import ACKNOWLEDGED, RawDevice, publish
from testbed import Testbed

BUFFER_BYTES = 32 << 20
PATH = "/v1/topics/mqtt/records"


def begin_request(bed, path, body):
    """Sends all but the last byte."""
    connection = bed.enter_context(contextlib.closing(bed.connect()))
    connection.request("POST", path, body[:-1], {"Content-Length": len(body)})
    return connection


def test_incomplete_uploads_beyond_the_buffer_hold_up_nobody():
    with Testbed(klamm_ingest_buffer_bytes=BUFFER_BYTES) as bed:
        bed.create("mqtt")
        (broker,) = bed.brokers
        pictures = [os.urandom(1_000_000) + b"}" for _ in range(90)]
        cameras = [bed.enter_context(RawDevice(broker, b"%d" % number)) for number in range(50)]
        for camera, picture in zip(cameras, pictures, strict=False):
            camera.socket.sendall(publish(picture)[:-1])
        requests = [begin_request(bed, PATH, picture) for picture in pictures[50:80]]
        cluster = bed.request("GET", "/v3/clusters").json()["data"][0]["cluster_id"]
        for picture in pictures[80:]:
            body = json.dumps({"value": {"type": "BINARY", "data": base64.b64encode(picture).decode()}})
            requests.append(begin_request(bed, f"/v3/clusters/{cluster}/topics/mqtt/records", body.encode()))

        with RawDevice(broker, b"sensor") as sensor:
            assert sensor.exchange(publish(b"21.5")) == ACKNOWLEDGED
        assert bed.post(PATH, b"21.5", "text/plain").status == 200
        assert broker.metric("klamm_ingest_buffered_bytes") <= BUFFER_BYTES / 2

        assert all(camera.exchange(b"}") == ACKNOWLEDGED for camera in cameras)
        for request in requests:
            request.send(b"}")
            assert b'"offset"' in request.getresponse().read()
        assert bed.values("mqtt") == [b"21.5", b"21.5", *pictures]


def test_a_slow_sender_gets_its_answer_and_one_that_has_stopped_is_dropped():
    with Testbed() as bed, FaultyLink([bed.brokers[0].http_port], 32_000) as link, RawDevice(bed.brokers[0]) as device:
        bed.create("mqtt")
        stopped = begin_request(bed, PATH, bytes(100_000))
        device.socket.sendall(publish(bytes(100_000))[:-1])
        config = Config(read_timeout=300, retries={"total_max_attempts": 1})
        kinesis = boto3.client("kinesis", endpoint_url=f"http://127.0.0.1:{link.port}", config=config)
        # It takes 44 s.
        data = os.urandom(1 << 20)
        kinesis.put_record(StreamName="mqtt", PartitionKey="k" * 256, Data=data)
        assert (stopped.getresponse().status, device.exchange(b"")) == (503, b"")
        assert bed.values("mqtt") == [data]
