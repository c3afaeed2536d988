"""Web services that push delivery calls, and a stand-in for Lambda."""

import base64
import contextlib
import http.server
import json
import re
import socket
import ssl
import threading
import types
import urllib.parse
from typing import NamedTuple

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from oauthlib import oauth2
from testbed import AWS_KEY, AWS_SECRET, REGION

from harness.process import free_port
from runner.programs import eventually


class Call(NamedTuple):
    path: str
    # The names are in lower case.
    headers: dict
    body: bytes

    def json(self):
        return json.loads(self.body)


class Reply(NamedTuple):
    status: int = 200
    body: bytes = b""
    headers: tuple = ()
    # Otherwise the body ends with the connection.
    has_length: bool = True


class Receiver(contextlib.AbstractContextManager):
    """`respond` takes a `Call`, and returns a `Reply`."""

    def __init__(self, respond=lambda _call: Reply(), keystore=None):
        self._keystore = keystore
        self.respond = respond
        self.port = free_port()
        self.url = f"{'https' if keystore else 'http'}://127.0.0.1:{self.port}"
        self.calls = []
        # The calls that were answered with 200, in the order of the answers.
        self.taken = []
        self._connections = []
        self.start()

    def __exit__(self, *_):
        self.stop()

    def start(self):
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self):
                receiver._connections.append(self.connection)
                with contextlib.suppress(ConnectionError):
                    super().handle()

            def do_POST(self):
                headers = {name.lower(): value for name, value in self.headers.items()}
                call = Call(self.path, headers, self.rfile.read(int(headers.get("content-length", 0))))
                receiver.calls.append(call)
                reply = receiver.respond(call)
                if reply.status == 200:
                    receiver.taken.append(call)
                self.send_response_only(reply.status)
                framing = ("Content-Length", len(reply.body)) if reply.has_length else ("Connection", "close")
                for header in (framing, *reply.headers):
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(reply.body)

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 1024

        self._server = Server(("127.0.0.1", self.port), Handler)
        if self._keystore:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(self._keystore)
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def stop(self):
        """Closes the port and all connections."""
        self._server.shutdown()
        self._server.server_close()
        for connection in self._connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def wait_for(self, count):
        eventually(f"{count} calls are taken", lambda: len(self.taken) >= count)
        return self.taken


class Lambda(Receiver):
    """The operation Invoke, as its API reference describes it. `functions` has a handler for each name."""

    def __init__(self, **functions):
        self.functions = functions
        super().__init__(self._invoke)

    def _invoke(self, call):
        if not self._is_signed(call):
            return Reply(403, b'{"message":"The signature does not match"}')
        name = urllib.parse.unquote(re.fullmatch(r"/2015-03-31/functions/([^/]+)/invocations", call.path)[1])
        if name not in self.functions:
            return Reply(404, b'{"Message":"Function not found"}')
        try:
            return Reply(200, json.dumps(self.functions[name](call.json(), None)).encode())
        except Exception as error:
            report = {"errorMessage": str(error), "errorType": type(error).__name__}
            return Reply(200, json.dumps(report).encode(), (("X-Amz-Function-Error", "Unhandled"),))

    def _is_signed(self, call):
        pattern = r"AWS4-HMAC-SHA256 Credential=(.+), ?SignedHeaders=(.+), ?Signature=(.+)"
        credential, names, signature = re.fullmatch(pattern, call.headers["authorization"]).groups()
        headers = {name: call.headers[name] for name in names.split(";")}
        request = AWSRequest("POST", self.url + call.path, headers, call.body)
        request.context["timestamp"] = call.headers["x-amz-date"]
        signer = SigV4Auth(Credentials(AWS_KEY, AWS_SECRET), "lambda", REGION)
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return (credential, signature) == (signer.scope(request), expected)


def records_of(event):
    """Yields the records of an event of Lambda's trigger for Kafka, with their values decoded from JSON."""
    for records in event["records"].values():
        for record in records:
            yield record | {"value": json.loads(base64.b64decode(record["value"]))}


class Provider(Receiver):
    """OAuthLib's token endpoint, for the client `klamm`. It takes the secret only in one `place`."""

    SECRET = "a secret+with:signs"

    def __init__(self, place):
        self.tokens = []
        provider = self

        class Validator(oauth2.RequestValidator):
            def authenticate_client(self, request):
                request.client = types.SimpleNamespace(client_id="klamm")
                basic = base64.b64decode(request.headers.get("authorization", "").removeprefix("Basic ")).decode()
                given = {
                    "header": [urllib.parse.unquote_plus(part) for part in basic.split(":")],
                    "unencoded": basic.split(":", 1),
                    "body": [request.client_id, request.client_secret],
                }
                return given[place] == ["klamm", provider.SECRET]

            def validate_grant_type(self, *_):
                return True

            def validate_scopes(self, _client_id, scopes, *_):
                return scopes == ["read", "write"]

            def save_bearer_token(self, token, _request):
                provider.tokens.append(token["access_token"])

        self._endpoint = oauth2.BackendApplicationServer(Validator())
        super().__init__(self._issue)

    def _issue(self, call):
        _, body, status = self._endpoint.create_token_response(self.url, "POST", call.body.decode(), call.headers)
        return Reply(status, body.encode())
