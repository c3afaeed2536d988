"""Klamm's own route for devices, and those of REST Proxy."""

import base64
import gzip
import json
import socket
from concurrent.futures import ThreadPoolExecutor

from cloudevents.v1 import conversion, kafka
from cloudevents.v1.http import CloudEvent
from confluent_kafka import Producer
from testbed import Testbed

from harness.records import QUIET
from runner.programs import need, run

PATH = "/v1/topics/t/records"
LINES = "application/x-ndjson"


def test_curl_writes_single_records_lists_lines_and_gzip():
    with Testbed() as bed:

        def curl(query, *options):
            return json.loads(run(need("curl"), "--silent", "--fail-with-body", *options, bed.url(PATH + query)))

        report = curl("?key=device-7", "--data", '{"temperature":21.5}')
        assert report == {"topic": "t", "count": 1, "partitions": [{"partition": 0, "offset": 0, "count": 1}]}
        curl("", "--json", '[{"key":"a","value":{"b":1.50},"headers":[{"key":"h","value":"1"}],"timestamp":7}]')
        curl("?format=value", "--json", '[{"n":1},{"n":2}]', "--http2-prior-knowledge")
        packed = bed.directory / "lines.gz"
        packed.write_bytes(gzip.compress(b"".join(b'{"value":"%d"}\r\n' % n for n in range(5_000))))
        options = ["-H", f"Content-Type: {LINES}", "-H", "Content-Encoding: gzip", "--data-binary", f"@{packed}"]
        assert curl("", *options)["count"] == 5_000

        first, second, *rest = bed.records("t")
        assert (first.key, first.value) == (b"device-7", b'{"temperature":21.5}')
        assert second[2:] == (b"a", b'{"b":1.50}', {"h": b"1"}, 7)
        assert [one.value for one in rest] == [b'{"n":1}', b'{"n":2}', *(b"%d" % n for n in range(5_000))]
        port = json.loads(bed.klamm("devices", "--output", "json").splitlines()[0])
        assert (port["urls"], port["records"]) == ([bed.url()], 5_004)
        assert bed.brokers[0].metric('klamm_ingest_records_total{protocol="http"}') == 5_004


def test_a_key_has_the_partition_that_javas_producer_gives_it():
    with Testbed() as bed:
        bed.create("t", 7)
        keys = [f"key-{n}" for n in range(100)]
        assert bed.post(PATH, [{"key": key, "value": "http"} for key in keys]).status == 200
        producer = Producer({"bootstrap.servers": bed.cluster.addresses, "partitioner": "murmur2", "log_level": QUIET})
        for key in keys:
            producer.produce("t", "kafka", key)
        assert producer.flush(60) == 0
        records = bed.records("t")
        assert len(records) == 200 and len({(one.key, one.partition) for one in records}) == 100


def test_bad_requests_are_refused_and_nothing_of_them_is_written():
    with Testbed(auto_create_topics_enable="false") as bed:
        bed.create("t")
        good = {"value": 1}
        bomb = gzip.compress(b" " * (200 << 20))
        for status, path, body, content_type, headers in [
            (400, PATH, b'[{"value":1},', "application/json", {}),
            (400, PATH, b'{"value":1}\n{"temperature":2}', LINES, {}),
            (400, PATH + "?kye=1", good, "application/json", {}),
            (400, PATH, {"timestamp": 1798615915, "value": 21.5}, "application/json", {}),
            (400, PATH + "?key=a", {}, "application/json", {}),
            (400, PATH + "?format=lines", "a\nb".encode("utf-16"), "text/plain", {}),
            (400, PATH, b"not gzip", "text/plain", {"Content-Encoding": "gzip"}),
            (400, "/v1/topics/a%20b/records", good, "application/json", {}),
            (403, PATH, good, "application/json", {"Origin": "https://example.com"}),
            (403, "/v1/topics/__consumer_offsets/records", good, "application/json", {}),
            (404, "/v1/topics/missing/records", good, "application/json", {}),
            (404, PATH + "?partition=1", good, "application/json", {}),
            (413, PATH, [good] * 10_001, "application/json", {}),
            (413, PATH, b"x" * (2 << 20), "text/plain", {}),
            (413, PATH, b"x" * (11 << 20), "text/plain", {}),
            (413, PATH, bomb, "text/plain", {"Content-Encoding": "gzip"}),
            (415, PATH, b"x", "text/plain", {"Content-Encoding": "br"}),
        ]:
            response = bed.post(path, body, content_type, headers)
            assert (response.status, bool(response.json()["error"])) == (status, True), (path, headers, response)
        assert "format=value" in bed.post(PATH, {"timestamp": 1798615915000000, "value": 21.5}).json()["error"]
        for path in ["/", "/v1/topics", "/v1/cluster", "/main.js"]:
            assert bed.request("GET", path).status == 404, path
        assert bed.records("t") == []

        partly = bed.post(PATH, [good, {"value": "x" * (2 << 20)}, {"value": 2, "partition": 3}, {"value": 3}])
        assert partly.status == 207
        assert [(error["index"], error["status"]) for error in partly.json()["errors"]] == [(1, 413), (2, 404)]
        assert bed.values("t") == [b"1", b"3"]
        lines = bed.post(PATH + "?format=lines", b"good\n" + b"x" * (2 << 20), "text/plain")
        assert (lines.status, lines.json()["errors"][0]["index"]) == (202, 1)


def test_a_client_that_closes_its_half_of_the_connection_gets_its_response():
    with Testbed() as bed:
        connection = bed.connect()
        connection.request("POST", PATH, b"21.5")
        connection.sock.shutdown(socket.SHUT_WR)
        assert connection.getresponse().status == 200


def test_text_has_any_number_of_lines():
    lines = [b"%d" % number for number in range(25_000)]
    with Testbed() as bed:
        assert bed.post(PATH + "?format=lines", b"\r\n".join(lines), "text/plain").json()["count"] == len(lines)
        assert bed.values("t") == lines


def test_a_full_buffer_refuses_a_text_as_a_whole():
    lines = 40_000
    text = (b"x" * 199 + b"\n") * lines
    with Testbed(klamm_ingest_buffer_bytes=32 << 20) as bed, ThreadPoolExecutor(12) as agents:
        bed.create("t")
        requests = [agents.submit(bed.post, PATH + "?format=lines", text, "text/plain") for _ in range(12)]
        counts = {request.result().json().get("count", 0) for request in requests}
        assert counts - {0} == {lines}, counts


def test_a_numbered_request_is_written_once_also_after_a_crash():
    with Testbed() as bed:
        bed.create("t", 3)

        def send(epoch, sequence, *values):
            headers = {"Klamm-Producer": "device-7", "Klamm-Epoch": epoch, "Klamm-Sequence": sequence}
            return bed.post(PATH + "?format=value", values, headers=headers)

        first = send(0, 0, 1, 2).json()
        bed.brokers[0].kill()
        bed.brokers[0].start()
        bed.wait_for(bed.brokers[0])
        assert send(0, 0, 1, 2).json() == first
        gap = send(0, 3, 9)
        assert (gap.status, gap.json()["expected_sequence"]) == (409, 2)
        assert send(0, 2, 3).status == 200
        assert send(1, 1, 9).json()["expected_sequence"] == 0
        assert send(1, 0, 4).status == 200
        assert send(0, 3, 9).status == 409
        assert [(one.key, one.value) for one in bed.records("t")] == [(b"device-7", b"%d" % n) for n in [1, 2, 3, 4]]


def test_the_sdk_of_cloudevents_reads_from_kafka_what_it_has_sent_over_http():
    attributes = {"type": "reading", "source": "/hall/1", "partitionkey": "k", "datacontenttype": "application/json"}
    event = CloudEvent(attributes, {"t": 21.5})
    with Testbed() as bed:
        for headers, body in [conversion.to_binary(event), conversion.to_structured(event)]:
            assert bed.request("POST", PATH, body, headers).status == 200
        assert bed.post(PATH, [conversion.to_dict(event)], "application/cloudevents-batch+json").status == 200
        messages = [kafka.KafkaMessage(one.headers, one.key.decode(), one.value) for one in bed.records("t")]
        assert [conversion.to_dict(kafka.from_binary(one)) for one in messages] == [conversion.to_dict(event)] * 3


def test_rest_proxy_v2():
    binary, text = "application/vnd.kafka.binary.v2+json", "application/vnd.kafka.json.v2+json"
    with Testbed(auto_create_topics_enable="false") as bed:
        bed.create("t", 2)
        response = bed.post("/topics/t", {"records": [{"key": "k", "value": {"a": [1, 2]}, "partition": 1}]}, text)
        offset = {"partition": 1, "offset": 0, "error_code": None, "error": None}
        assert response.json() == {"offsets": [offset], "key_schema_id": None, "value_schema_id": None}
        assert bed.post("/topics/t/partitions/1", {"records": [{"value": "AP8="}]}, binary).status == 200
        for path, body, content_type, expected in [
            ("/topics/missing", {"records": [{"value": 1}]}, text, (404, 40401)),
            ("/topics/t/partitions/2", {"records": [{"value": 1}]}, text, (404, 40402)),
            ("/topics/t", {"records": [{"value": "%"}]}, binary, (422, 422)),
            ("/topics/t", {"records": [{"value": 1}]}, "application/vnd.kafka.avro.v2+json", (415, 415)),
        ]:
            response = bed.post(path, body, content_type)
            assert (response.status, response.json()["error_code"]) == expected
        assert [one[:4] for one in bed.records("t")] == [(1, 0, b'"k"', b'{"a":[1,2]}'), (1, 1, None, b"\0\xff")]


def test_rest_proxy_v3_reports_each_record_of_a_stream_before_the_next_is_sent():
    with Testbed() as bed:
        cluster = bed.request("GET", "/v3/clusters").json()["data"][0]["cluster_id"]
        path = f"/v3/clusters/{cluster}/topics/t/records"
        connection = bed.connect()
        connection.request("POST", path, headers={"Content-Type": "application/json", "Transfer-Encoding": "chunked"})
        headers = [{"name": "h", "value": base64.b64encode(b"1").decode()}]
        response, codes = None, []
        for value in [
            {"type": "JSON", "data": {"a": 1}},
            {"type": "BINARY", "data": 1},
            {"type": "STRING", "data": "s"},
        ]:
            chunk = json.dumps({"value": value, "headers": headers}).encode()
            connection.sock.sendall(b"%x\r\n%b\r\n" % (len(chunk), chunk))
            response = response or connection.getresponse()
            codes.append(json.loads(response.readline())["error_code"])
        assert codes == [200, 400, 200]

        entries = [{"id": "a", "value": {"type": "STRING", "data": "b"}}, {"id": "b", "partition_id": 5}]
        batch = bed.post(f"{path}:batch", {"entries": entries})
        assert [(one["id"], one["offset"]) for one in batch.json()["successes"]] == [("a", 2)]
        assert [(one["id"], one["error_code"]) for one in batch.json()["failures"]] == [("b", 40402)]
        expected = [(b'{"a":1}', {"h": b"1"}), (b"s", {"h": b"1"}), (b"b", {})]
        assert [(one.value, one.headers) for one in bed.records("t")] == expected
