"""Glue as AWS documents it. moto keeps the tables; a server in front of it adds what moto leaves out."""

import collections
import http.server
import json
import random
import threading

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from harness.store import ACCESS_KEY, SECRET_KEY, client_at

WRITES = ("CreateTable", "UpdateTable")


class Glue:
    """Checks signatures and version ids, and can refuse requests or lose their responses."""

    def __init__(self, aws):
        self._moto = aws.client("glue")
        self._lock = threading.Lock()
        self._chance = random.Random(1)
        # The operations that callers may not use, and the share of changes whose response is lost.
        self.denied, self.lost_share = set(), 0
        self.conflicts = self.losses = 0
        # The number of requests for each operation.
        self.calls = collections.Counter()
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer)
        self._server.glue = self
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        self.client = client_at(self.url, "glue")

    def kill(self):
        self._server.shutdown()
        self._server.server_close()

    def settings(self):
        return {"klamm_catalog_glue_endpoint": self.url, "klamm_catalog_region": "us-east-1"}

    def variables(self):
        """The environment in which brokers, commands and AWS's SDKs use only this server."""
        return {
            "AWS_ACCESS_KEY_ID": ACCESS_KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL_GLUE": self.url,
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def table(self, database, name):
        """Returns a table, or `None`."""
        try:
            return self._moto.get_table(DatabaseName=database, Name=name)["Table"]
        except self._moto.exceptions.EntityNotFoundException:
            return None

    def call(self, operation, request):
        """Returns the status and the body of the response, or `None` if it is lost."""
        self.calls[operation] += 1
        if operation in self.denied:
            return refusal("AccessDeniedException", f"User is not authorized to perform: glue:{operation}")
        with self._lock:
            if operation == "UpdateTable":
                table = self.table(request["DatabaseName"], request["TableInput"]["Name"])
                if table and request.get("VersionId") != table["VersionId"]:
                    self.conflicts += 1
                    return refusal("ConcurrentModificationException", "Update table failed due to concurrent changes.")
            method = next(name for name, it in self._moto.meta.method_to_api_mapping.items() if it == operation)
            try:
                # boto3 checks the request against Glue's own description of its API.
                response = getattr(self._moto, method)(**request)
            except ClientError as error:
                return refusal(error.response["Error"]["Code"], error.response["Error"]["Message"])
            if operation in WRITES and self._chance.random() < self.lost_share:
                self.losses += 1
                return None
        return 200, {name: value for name, value in response.items() if name != "ResponseMetadata"}


def refusal(kind, message):
    return 400, {"__type": kind, "message": message}


class Answer(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self._is_signed(body):
            response = self.server.glue.call(self.headers["X-Amz-Target"].removeprefix("AWSGlue."), json.loads(body))
        else:
            response = refusal("InvalidSignatureException", "The signature does not match.")
        if response:
            text = json.dumps(response[1], default=lambda time: time.timestamp()).encode()
            self.send_response(response[0])
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

    def _is_signed(self, body):
        """Whether botocore computes the same signature."""
        parts = dict(part.strip().split("=") for part in self.headers["Authorization"].split(" ", 1)[1].split(","))
        signed = {name: self.headers[name] for name in parts["SignedHeaders"].split(";")}
        request = AWSRequest("POST", self.server.glue.url + self.path, signed, body)
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        signer = SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "glue", "us-east-1")
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return parts["Signature"] == expected

    def log_message(self, *_):
        pass
