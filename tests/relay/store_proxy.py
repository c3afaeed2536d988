"""An HTTP proxy in front of an S3 server: `store_proxy.py HOST PORT UPSTREAM`.

Toxiproxy works on connections, so it cannot delay one request in a hundred, or lose an object. This proxy counts and
disturbs only the requests for the relay. `POST /faults` sets the `Faults`, and `GET /counts` returns the counters.
"""

import collections
import contextlib
import http.client
import http.server
import json
import random
import sys
import threading
import time
from typing import NamedTuple

SLOW_SECONDS = 2


class Faults(NamedTuple):
    """The delay of all requests, and the probability of each fault."""

    delay_seconds: float = 0
    # The request waits for `SLOW_SECONDS` instead.
    slow: float = 0
    refused: float = 0
    # The request is executed, but its connection is closed without a response.
    unanswered: float = 0
    # A write is confirmed, but not executed.
    lost: float = 0
    # A read returns one wrong bit.
    damaged: float = 0


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, host, port, upstream):
        super().__init__((host, int(port)), Handler)
        self.upstream = upstream
        self.faults = Faults()
        self.counts = collections.Counter()
        self.lock = threading.Lock()

    def count(self, name, amount=1):
        with self.lock:
            self.counts[name] += amount

    def draw_fault(self, verb):
        for fault in ["slow", "refused", "unanswered", *{"put": ["lost"], "get": ["damaged"]}.get(verb, [])]:
            if random.random() < getattr(self.faults, fault):
                self.count(fault)
                return fault
        return None


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.upstream = http.client.HTTPConnection(self.server.upstream)
        # If a broker or the S3 server is killed, the other side loses its connection, too.
        with contextlib.closing(self.upstream), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def serve(self):
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            self.close_connection = True
        elif self.path == "/faults":
            self.server.faults = Faults(*json.loads(body))
            self.respond(200)
        elif self.path == "/counts":
            with self.server.lock:
                self.respond(200, body=json.dumps(self.server.counts).encode())
        elif "relay" in self.path:
            self.disturb(body)
        else:
            response = self.forward(body)
            self.respond(response.status, response.getheaders(), response.read())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve  # noqa: N815

    def disturb(self, body):
        verb = "list" if "list-type=" in self.path else self.command.lower()
        self.server.count(verb)
        fault = self.server.draw_fault(verb)
        time.sleep(SLOW_SECONDS if fault == "slow" else self.server.faults.delay_seconds)
        if fault == "refused":
            status, code = random.choice([(503, b"SlowDown"), (403, b"AccessDenied")])
            self.respond(status, body=b"<Error><Code>%s</Code></Error>" % code)
            return
        if fault == "lost":
            self.respond(200, [("ETag", '"lost"')])
            return
        response = self.forward(body)
        content = response.read()
        if fault == "unanswered":
            self.close_connection = True
            return
        if fault == "damaged" and content:
            content = bytearray(content)
            content[random.randrange(len(content))] ^= 1
        self.respond(response.status, response.getheaders(), content)
        if verb == "get" and response.status < 300 and not fault:
            self.server.count("read_bytes", len(content))

    def forward(self, body):
        self.upstream.request(self.command, self.path, body or None, dict(self.headers))
        return self.upstream.getresponse()

    def respond(self, status, headers=(), body=b""):
        self.send_response_only(status)
        fields = {"content-length": len(body)} | {name.lower(): value for name, value in headers}
        fields.pop("transfer-encoding", None)
        # versitygw closes each connection after one request, but S3 does not.
        fields.pop("connection", None)
        for name, value in fields.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    Server(*sys.argv[1:]).serve_forever()
