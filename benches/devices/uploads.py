"""The PUBACKs of a sensor, while cameras upload pictures to the same broker and topic over slow links."""

import multiprocessing
import re
import statistics
import time
from pathlib import Path

from packets import ACKNOWLEDGED, RawDevice, publish
from testbed import Testbed

from harness.cluster import Broker

CAMERAS = 1_000
BYTES_PER_SECOND = 50_000
CHUNK_BYTES = 10_000


def upload(broker: Broker) -> None:
    """All cameras begin and end together."""
    cameras = [RawDevice(broker, b"camera-%d" % number) for number in range(CAMERAS)]
    picture = publish(bytes(1_000_000))
    began = time.monotonic()
    for start in range(0, len(picture), CHUNK_BYTES):
        time.sleep(max(0, began + start / BYTES_PER_SECOND - time.monotonic()))
        for camera in cameras:
            camera.socket.sendall(picture[start : start + CHUNK_BYTES])
    assert all(camera.exchange(b"") == ACKNOWLEDGED for camera in cameras)
    print(f"{CAMERAS} pictures are acknowledged after {time.monotonic() - began:.0f} s")


def heap_mib(broker: Broker) -> int:
    return int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{broker.process.pid}/status").read_text())[0]) >> 10


def main() -> None:
    with Testbed(3) as bed, RawDevice(bed.brokers[0], b"sensor") as sensor:
        bed.create("mqtt", 10, remote_storage_enable="false")
        assert sensor.exchange(publish(b"21.5")) == ACKNOWLEDGED
        cameras = multiprocessing.get_context("fork").Process(target=upload, args=[bed.brokers[0]])
        cameras.start()
        waits_ms: list[float] = []
        heaps: list[int] = []
        while cameras.is_alive():
            began = time.monotonic()
            assert sensor.exchange(publish(b"21.5")) == ACKNOWLEDGED
            waits_ms.append((time.monotonic() - began) * 1_000)
            heaps.append(heap_mib(bed.brokers[0]))
            time.sleep(0.05)
        assert cameras.exitcode == 0
        percentiles = statistics.quantiles(waits_ms, n=100)
        print(f"PUBACK: p50 {percentiles[49]:.1f} ms, p99 {percentiles[98]:.0f} ms, longest {max(waits_ms):.0f} ms")
        print(f"heap of the broker: {heaps[0]} MiB before, at most {max(heaps)} MiB")
