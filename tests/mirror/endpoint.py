"""The web service to which push subscriptions deliver."""

import contextlib
import http.server
import threading
import time
from typing import NamedTuple

from applications import wait_for_all


class Call(NamedTuple):
    value: int | str
    id: str
    key: str | None
    partition: int
    offset: int
    # By `time.monotonic`.
    arrived_at: float


class Endpoint(contextlib.AbstractContextManager):
    """A web service that notes the calls that it accepts. `parse` reads a body, and each call takes `work_seconds`."""

    def __init__(self, parse=int, work_seconds=0):
        self.calls = []
        self.is_down = False
        endpoint = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                call = Call(
                    value=parse(self.rfile.read(int(self.headers["content-length"]))),
                    id=self.headers["webhook-id"],
                    key=self.headers["x-api-key"],
                    partition=int(self.headers["ce-klammpartition"]),
                    offset=int(self.headers["ce-klammoffset"]),
                    arrived_at=time.monotonic(),
                )
                is_down = endpoint.is_down
                if not is_down:
                    endpoint.calls.append(call)
                    time.sleep(work_seconds)
                # The broker may have been killed meanwhile.
                with contextlib.suppress(ConnectionError):
                    self.send_response_only(503 if is_down else 204)
                    self.end_headers()

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 128

        self._server = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}/"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()

    def wait_for(self, values):
        wait_for_all("the endpoint", values, lambda: (call.value for call in list(self.calls)))
