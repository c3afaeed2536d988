"""Push delivery to Lambda functions, and the whole pipeline."""

import base64
import contextlib
import json

from devices import Device
from receivers import Lambda, records_of
from testbed import REGION, Testbed

from harness.duck import Duck
from runner.programs import eventually


def test_a_function_gets_the_event_of_the_trigger_for_kafka_and_may_fail_partly():
    events = []

    def handler(event, _context):
        events.append(event)
        failed = [{"itemIdentifier": {"partition": "t-0", "offset": 1}}] if len(events) == 1 else []
        return {"batchItemFailures": failed}

    with Lambda(**{"f:live": handler}) as service, Testbed(klamm_push_lambda_endpoint=service.url) as bed:
        bed.create("t", retention_ms=-1)
        headers = [{"key": "h", "value": "é"}]
        sent = [{"key": key, "value": n, "headers": headers, "timestamp": 7} for n, key in enumerate("abab")]
        bed.post("/v1/topics/t/records", sent)
        bed.push("p", "t", f"lambda:{REGION}:f:live", "--from", "beginning", "--batch", 4, "--wait", "2s")
        service.wait_for(3)
        assert events[0]["eventSource"] == "SelfManagedKafka"
        assert events[0]["records"]["t-0"][0] == {
            "topic": "t",
            "partition": 0,
            "offset": 0,
            "timestamp": 7,
            "timestampType": "CREATE_TIME",
            "key": base64.b64encode(b"a").decode(),
            "value": base64.b64encode(b"0").decode(),
            "headers": [{"h": [-61, -87]}],
        }
        assert [[one["value"] for one in records_of(event)] for event in events] == [[0, 1, 2, 3], [1], [2, 3]]

        bed.push("missing", "t", f"lambda:{REGION}:g", "--from", "beginning")
        bed.wait_for_push("missing", lambda status: "Function not found" in (status["reason"] or ""))


def test_from_devices_through_a_function_to_a_table_and_a_replay():
    devices, count, handled = 20, 10_000, []

    def handler(event, _context):
        numbers = [record["value"]["n"] for record in records_of(event)]
        if any(number % 1_000 == 500 for number in numbers):
            raise ValueError("implausible reading")
        handled.extend(numbers)

    with Lambda(check=handler) as service, contextlib.ExitStack() as stack:
        bed = stack.enter_context(
            Testbed(3, klamm_push_lambda_endpoint=service.url, klamm_mqtt_rules="devices/+ -> readings key=+1")
        )
        table = {"klamm_table_enable": "true", "klamm_table_flush_ms": 1000}
        bed.create("readings", 4, **table)
        bed.create("again", 4, **table)
        bed.create("dead")
        # All bad readings come from one device. Once the other devices are done, a bad reading at the start of a
        # batch has no success that proves it to be at fault, and waits for the end of the patience.
        retries = ["--dead-letters", "dead", "--attempts", 2, "--retry-pauses", "1s", "--patience", "2s"]
        bed.push("check", "readings", f"lambda:{REGION}:check", *retries)
        fleet = [stack.enter_context(Device(bed, f"d{n}", broker=bed.brokers[n % 3])) for n in range(devices)]
        for n in range(count):
            fleet[n % devices].client.publish(f"devices/{n % devices}", json.dumps({"n": n}), 1)
        assert {fleet[n % devices].next_event() for n in range(count)} == {"Success"}

        bad = range(500, count, 1_000)
        letters = bed.wait_for_records("dead", len(bad))
        assert {json.loads(letter.value)["n"] for letter in letters} == set(bad)
        assert b"implausible reading" in letters[0].headers["klamm.error"]
        eventually("the function has all others", lambda: set(handled) == set(range(count)) - set(bad))
        for device in range(devices):
            own = [n for n in dict.fromkeys(handled) if n % devices == device]
            assert own == sorted(own)

        bed.klamm("replay", "create", "readings", "--to", "again", "--name", "hour", "--from", "1h")
        for topic in ["readings", "again"]:
            bed.cluster.wait_for_rows(topic, count)
            query = "SELECT (value ->> 'n')::INT AS n, decode(kafka_key) FROM {table} ORDER BY n"
            rows = Duck(bed.cluster, bed.store, topic).rows(query)
            assert rows == [(n, str(n % devices)) for n in range(count)]
        return f"{count} readings in {len(service.calls)} calls, {len(letters)} dead letters"
