"""The web service to which push subscriptions deliver numbers."""

import collections
import contextlib
import http.server
import threading

from runner.programs import eventually

Call = collections.namedtuple("Call", ["value", "id", "key"])


class Endpoint(contextlib.AbstractContextManager):
    """A web service that notes the calls that it accepts."""

    def __init__(self):
        self.calls = []
        self.is_down = False
        endpoint = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                value = int(self.rfile.read(int(self.headers["content-length"])))
                is_down = endpoint.is_down
                if not is_down:
                    endpoint.calls.append(Call(value, self.headers["webhook-id"], self.headers["x-api-key"]))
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
        eventually(f"{values} is delivered", lambda: {call.value for call in list(self.calls)} >= set(values))
