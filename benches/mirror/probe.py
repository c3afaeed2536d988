"""Notes when records become readable, without the cost of a consumer."""

import bisect
import socket
import struct
import threading
import time


class Probe(threading.Thread):
    """Waits at the end of a topic's first partition, with Fetch version 4, and notes each new high watermark."""

    def __init__(self, port: int, topic: str, end: int) -> None:
        super().__init__()
        self._socket, self._topic = socket.create_connection(("127.0.0.1", port)), topic.encode()
        self._is_stopped = False
        self.ends, self.times = [end], [time.monotonic()]
        self.start()

    def run(self) -> None:
        name = struct.pack(">ih", 1, len(self._topic)) + self._topic
        with self._socket, self._socket.makefile("rb") as responses:
            while not self._is_stopped:
                head = struct.pack(">hhihiiiib", 1, 4, 0, -1, -1, 500, 1, 1, 0)
                request = head + name + struct.pack(">iiqi", 1, 0, self.ends[-1], 1)
                self._socket.sendall(struct.pack(">i", len(request)) + request)
                response = responses.read(int.from_bytes(responses.read(4)))
                error, end = struct.unpack_from(">hq", response, 16 + len(name))
                assert error == 0, error
                if end > self.ends[-1]:
                    self.ends.append(end)
                    self.times.append(time.monotonic())

    def stop(self) -> None:
        self._is_stopped = True
        self.join()

    def delays_ms(self, source: Probe) -> list[float]:
        """For each high watermark of the source, how much later this one has reached it."""
        reached = [self.times[bisect.bisect_left(self.ends, end)] for end in source.ends]
        return [(here - there) * 1000 for here, there in zip(reached, source.times, strict=True)]
