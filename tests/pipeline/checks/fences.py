"""Devices write to topics that another cluster owns: their records are forwarded, or refused only temporarily."""

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from devices import Device
from paho.mqtt.client import MQTTv5, MQTTv311
from testbed import Testbed

from runner.programs import eventually

# Everybody may do anything, until a resource has an ACL.
OPEN = {
    "authorizer_class_name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow_everyone_if_no_acl_found": "true",
}


def aws_error(bed, service, operation, **arguments):
    client = boto3.client(service, endpoint_url=bed.url(), config=Config(retries={"total_max_attempts": 1}))
    try:
        getattr(client, operation)(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]


def check_devices_keep_their_records(bed):
    refused = eventually(
        "the fence holds", lambda: (done := bed.post("/v1/topics/mqtt/records", {"value": 1})).status != 200 and done
    )
    assert refused.status == 503 and b"fenced" in refused.body
    record = {"Data": b"x"}
    firehose = aws_error(bed, "firehose", "put_record_batch", DeliveryStreamName="mqtt", Records=[record])
    kinesis = aws_error(bed, "kinesis", "put_records", StreamName="mqtt", Records=[record | {"PartitionKey": "k"}])
    assert (firehose, kinesis) == ("ServiceUnavailableException", "InternalFailureException")
    for version in [MQTTv311, MQTTv5]:
        with Device(bed, "d", version) as device:
            assert device.publish("a", "x").startswith("closed")


def test_a_size_fence_is_temporary_in_every_protocol():
    with Testbed() as bed:
        bed.create("mqtt", max_message_bytes=0)
        check_devices_keep_their_records(bed)


def test_an_acl_fence_is_temporary_in_every_protocol():
    with Testbed(**OPEN) as bed:
        bed.create("mqtt")
        bed.klamm("acl", "add", "--user", "*", "--topic", "mqtt", "--deny", "write")
        check_devices_keep_their_records(bed)


def test_a_broker_that_served_devices_before_its_first_mirror_forwards_their_records():
    with Testbed() as old, Testbed() as new:
        old.create("t")
        new.create("own")
        assert new.post("/v1/topics/own/records", {"value": 1}).status == 200
        new.klamm("mirror", "create", "old", "--from", old.cluster.addresses, "--topics", "t", "--forward")
        eventually("the topic is mirrored", lambda: new.cluster.try_klamm("topic", "describe", "t").returncode == 0)
        assert new.post("/v1/topics/t/records", {"value": 2}).status == 200
        assert old.values("t") == [b"2"]
