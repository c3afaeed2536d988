"""The clients beside the measured one. They neither encode nor decode records, and so need little processor time."""

import concurrent.futures
import contextlib
import random
import struct
import threading
import time

import wire
from formats import Record, current_batch, old_batch
from raw import LATEST, TIMEOUT_MS, on, only

RECORD_BYTES = 1000
BATCH_RECORDS = 100
# The default of most consumers for one partition.
FETCH_BYTES = 1 << 20
STORED_BATCHES = 500


def records():
    """Returns the records of a batch, which LZ4 compresses to about half of their size."""
    chance = random.Random(0)
    now = int(time.time() * 1000)
    return [Record(None, chance.randbytes(RECORD_BYTES // 2) * 2, now) for _ in range(BATCH_RECORDS)]


def fill(client, topic, codec):
    batch = current_batch(codec, records())
    for _ in range(STORED_BATCHES):
        assert only(client.produce(7, topic, batch))["error"] == 0


class Writer:
    def __init__(self, client, topic, codec, version):
        self._connection = client.connect(client.leader(topic))
        self._version = version
        batch = old_batch(1, codec, records()) if version < 3 else current_batch(codec, records())
        self._request = {"transactional_id": None, "acks": 1, "timeout": TIMEOUT_MS, "topics": on(topic, records=batch)}

    def step(self):
        """Sends one request, and returns the number of records that it has moved."""
        assert only(self._connection.ask(wire.PRODUCE, self._version, **self._request))["error"] == 0
        return BATCH_RECORDS


class Reader:
    """Reads a topic again and again."""

    def __init__(self, client, topic, version):
        self._connection = client.connect(client.leader(topic))
        self._topic = topic
        self._version = version
        self._end = client.offset_at(topic, 0, LATEST)
        self._offset = 0

    def step(self):
        limits = {"wait": 0, "min_bytes": 0, "max_bytes": FETCH_BYTES}
        topics = on(self._topic, offset=self._offset, max_bytes=FETCH_BYTES)
        result = only(self._connection.ask(wire.FETCH, self._version, replica=-1, isolation=0, topics=topics, **limits))
        assert result["error"] == 0, result
        count = _next_offset(result["records"]) - self._offset
        self._offset = (self._offset + count) % self._end
        return count


def _next_offset(content):
    """Returns the offset after the last whole entry or batch."""
    last = None
    position = 0
    while position + 12 <= len(content):
        (size,) = struct.unpack_from(">i", content, position + 8)
        if position + 12 + size > len(content):
            break
        last = position
        position += 12 + size
    offset, magic = struct.unpack_from(">q8xb", content, last)
    # An old entry has its last offset. A batch has the first, and the distance to the last.
    return offset + 1 + (struct.unpack_from(">i", content, last + 23)[0] if magic == 2 else 0)


@contextlib.contextmanager
def running(neighbour, bytes_per_second):
    """Runs a client at this rate. Yields a future with the rate that it has reached."""
    is_over = threading.Event()

    def work():
        started = time.monotonic()
        moved = 0
        while neighbour and not is_over.wait(started + moved / bytes_per_second - time.monotonic()):
            moved += neighbour.step() * RECORD_BYTES
        return moved and moved / (time.monotonic() - started)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        try:
            yield pool.submit(work)
        finally:
            is_over.set()
