"""The write APIs of Firehose and Kinesis, with AWS's SDKs."""

import re

import boto3
import devices
from botocore.config import Config
from botocore.exceptions import ClientError
from testbed import Testbed, basic

from runner.programs import eventually


def client(bed, service, key=None):
    credentials = {"aws_access_key_id": key[0], "aws_secret_access_key": key[1]} if key else {}
    config = Config(retries={"total_max_attempts": 1})
    return boto3.client(service, endpoint_url=bed.url(), verify=bed.ca and str(bed.ca), config=config, **credentials)


def error_of(operation, **arguments):
    try:
        operation(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]


def access_key(bed, user, password=None):
    def ask():
        return bed.request("GET", "/v1/aws-credentials", headers=basic(user, password)).json()

    told = eventually("the user is known", lambda: "AccessKeyId" in (body := ask()) and body)
    return told["AccessKeyId"], told["SecretAccessKey"]


def test_boto3_writes_with_all_four_operations():
    with Testbed() as bed:
        bed.create("t", 4)
        firehose, kinesis = client(bed, "firehose"), client(bed, "kinesis")
        places = [firehose.put_record(DeliveryStreamName="t", Record={"Data": b"\0\xff"})["RecordId"]]
        put = firehose.put_record_batch(DeliveryStreamName="t", Records=[{"Data": b"%d" % n} for n in range(500)])
        assert put["FailedPutCount"] == 0
        places += [one["RecordId"] for one in put["RequestResponses"]]
        puts = [kinesis.put_record(StreamName="t", PartitionKey="k", Data=b"one")]
        entries = [{"PartitionKey": f"key-{n}", "Data": b"k%d" % n} for n in range(500)]
        puts += kinesis.put_records(StreamARN="arn:aws:kinesis:eu-central-1:123456789012:stream/t", Records=entries)[
            "Records"
        ]
        places += [f"{int(one['ShardId'].removeprefix('shardId-'))}-{one['SequenceNumber']}" for one in puts]

        found = {f"{one.partition}-{one.offset}": (one.key, one.value) for one in bed.records("t")}
        expected = [(None, b"\0\xff"), *((None, b"%d" % n) for n in range(500)), (b"k", b"one")]
        expected += [(one["PartitionKey"].encode(), one["Data"]) for one in entries]
        assert [found.pop(place) for place in places] == expected and not found


def test_boto3_describes_streams_and_lists_their_shards():
    with Testbed() as bed:
        bed.create("t", 7)
        firehose, kinesis = client(bed, "firehose"), client(bed, "kinesis")
        kinesis.get_waiter("stream_exists").wait(StreamName="t")
        described = firehose.describe_delivery_stream(DeliveryStreamName="t", Limit=1)["DeliveryStreamDescription"]
        assert (described["DeliveryStreamName"], described["DeliveryStreamStatus"]) == ("t", "ACTIVE")
        summary = kinesis.describe_stream_summary(StreamName="t")["StreamDescriptionSummary"]
        shards = kinesis.list_shards(StreamARN=summary["StreamARN"])["Shards"]
        assert summary["OpenShardCount"] == len(shards) == 7
        for operation, field in [("list_shards", "Shards"), ("describe_stream", "StreamDescription.Shards")]:
            pages = kinesis.get_paginator(operation).paginate(StreamName="t", PaginationConfig={"PageSize": 3})
            assert list(pages.search(field)) == shards
        for shard in shards:
            for key in shard["HashKeyRange"].values():
                put = kinesis.put_record(StreamName="t", PartitionKey="k", ExplicitHashKey=key, Data=b"")
                assert put["ShardId"] == shard["ShardId"]
        assert error_of(kinesis.describe_stream, StreamName="missing") == "ResourceNotFoundException"


def test_limits_and_partial_failures_are_those_of_aws():
    with Testbed() as bed:
        bed.create("t", max_message_bytes=10_000)
        firehose, kinesis = client(bed, "firehose"), client(bed, "kinesis")
        small, large = {"Data": b"x"}, {"Data": b"x" * 1_000_000}
        for stream, records, expected in [
            ("missing", [small], "ResourceNotFoundException"),
            ("t", [small] * 501, "ValidationException"),
            ("t", [small, {"Data": b"x" * 1_024_001}], "ValidationException"),
            ("t", [large] * 5, "InvalidArgumentException"),
        ]:
            assert error_of(firehose.put_record_batch, DeliveryStreamName=stream, Records=records) == expected
        assert error_of(kinesis.put_record, StreamName="t", PartitionKey="k" * 257, **small) == "ValidationException"
        assert error_of(kinesis.list_streams) == "UnknownOperationException"
        assert bed.records("t") == []

        put = kinesis.put_records(
            StreamName="t", Records=[one | {"PartitionKey": "k"} for one in [small, large, small]]
        )
        assert put["FailedRecordCount"] == 1
        assert [one.get("ErrorCode") for one in put["Records"]] == [None, "InvalidArgumentException", None]
        assert bed.values("t") == [b"x", b"x"]


def test_a_firehose_batch_succeeds_once_its_bad_record_is_kept():
    with Testbed() as bed:
        bed.create("t", max_message_bytes=10_000)
        firehose = client(bed, "firehose")
        small, large = {"Data": b"x"}, {"Data": b"x" * 20_000}
        assert (
            error_of(firehose.put_record_batch, DeliveryStreamName="t", Records=[large]) == "InvalidArgumentException"
        )
        assert firehose.put_record_batch(DeliveryStreamName="t", Records=[small, large, small])["FailedPutCount"] == 0
        assert bed.values("t") == [b"x", b"x"]
        (kept,) = bed.records("firehose.refused")
        assert (kept.value, kept.headers["firehose.stream"]) == (large["Data"], b"t")
        assert b"max.message.bytes" in kept.headers["klamm.error"]


def test_a_signature_stands_for_a_user_until_the_password_changes():
    with Testbed(is_secured=True) as bed:
        bed.create("t")
        bed.create("other")
        bed.add_user("alice", "--topic t --allow write")
        key = access_key(bed, "alice")

        def error(key, stream="t"):
            return error_of(client(bed, "firehose", key).put_record, DeliveryStreamName=stream, Record={"Data": b"x"})

        assert error(key) is None
        assert error(key, "other") == "AccessDeniedException"
        assert error((key[0], "wrong")) == "InvalidSignatureException"
        assert error(("unknown", key[1])) == "UnrecognizedClientException"
        assert bed.request("GET", "/v1/aws-credentials", headers=basic("alice", "wrong")).status == 401
        assert (len(bed.records("t")), bed.records("other")) == (1, [])
        bed.klamm("user", "set", "alice", stdin="another")
        eventually("the old key is refused", lambda: error(key) == "InvalidSignatureException")
        assert error(access_key(bed, "alice", "another")) is None


def check_sdk(run, program):
    """Without TLS, whose trust is set up differently in each language."""
    with Testbed(delegation_token_secret_key="a-key-for-this-test") as bed:
        bed.create("t")
        bed.add_user("alice")
        printed = run(program, bed.url(), "t", *access_key(bed, "alice"))
        assert printed == "shardId-000000000000 ResourceNotFoundException\n"
        assert bed.values("t") == [b"kinesis", b"firehose"]


def test_the_sdk_for_javascript_signs_over_http2():
    check_sdk(devices.node, "put.cjs")


def test_the_sdk_for_java_sends_cbor():
    check_sdk(devices.java, "Put.java")


def test_the_aggregates_of_the_kinesis_producer_library_are_opened():
    count = 30_000
    with Testbed(3, is_secured=True) as bed:
        bed.create("t", 5)
        bed.add_user("alice", "--topic t --allow write")
        key = access_key(bed, "alice")
        printed = devices.java("Aggregate.java", bed.brokers[0].http_port, "t", count, *key, bed.directory)
        places = re.findall(r"^shardId-(\d+) (\d+)$", printed, re.MULTILINE)
        assert len(set(places)) < count / 10, "the records were aggregated"
        found = sorted((int(record.value), record.key, record.partition) for record in bed.records("t"))
        assert found == [(n, b"key-%d" % (n % 20), int(places[n % 20][0])) for n in range(count)]
