"""The quota for producers applies to devices."""

import time

from devices import Device
from testbed import Testbed

from harness import kafka
from runner.programs import eventually

LIMIT = 10_000


def test_http_is_refused_and_mqtt_is_slowed_down():
    with Testbed(quota_window_num=2) as bed:
        quota = ["--entity-type", "clients", "--entity-default", "--add-config", f"producer_byte_rate={LIMIT}"]
        kafka.run(
            "org.apache.kafka.tools.ConfigCommand", "--bootstrap-server", bed.cluster.addresses, "--alter", *quota
        )
        responses = []

        def is_refused():
            responses.append(bed.post("/v1/topics/t/records", b"x" * 10 * LIMIT, "text/plain"))
            return responses[-1].status == 429

        eventually("a request is refused", is_refused)
        assert int(responses[-1].headers["Retry-After"]) > 1
        assert len(bed.records("t")) == len(responses) - 1

        with Device(bed, "d") as device:
            started = time.monotonic()
            assert [device.publish("a", "x" * LIMIT) for _ in range(6)] == ["Success"] * 6
            assert time.monotonic() - started > 2
