"""Plain requests to one broker's registry. Unlike the clients, they are neither cached nor retried."""

import base64
import contextlib
import http.client
import json
import ssl
import urllib.parse
from typing import NamedTuple

from runner.programs import LIMIT_SECONDS, eventually

SCHEMA_NOT_FOUND = 40403
NOT_PERMITTED = 42205
FORBIDDEN = 40301
UNAVAILABLE = (50002, 50003, 50004)
SKIPPED_IDS = 10_000


class Refused(Exception):
    def __init__(self, request, status, body):
        super().__init__(f"{request}: {status} {body}")
        self.status = status
        self.code = body["error_code"]
        self.message = body["message"]


class Endpoint(NamedTuple):
    """The URL of a registry, and the login for it."""

    url: str
    ca: str = ""
    user: str = ""
    password: str = ""
    # A file with the client's key and certificate.
    keystore: str = ""

    def request(self, method, path, body=None):
        headers = {"Content-Type": "application/vnd.schemaregistry.v1+json"}
        if self.user:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            answer = json.load(response)
        if response.status != 200:
            raise Refused(f"{method} {self.url}{path}", response.status, answer)
        return answer

    def connect(self):
        address = urllib.parse.urlsplit(self.url).netloc
        if not self.ca:
            return http.client.HTTPConnection(address, timeout=LIMIT_SECONDS)
        context = ssl.create_default_context(cafile=self.ca)
        if self.keystore:
            context.load_cert_chain(self.keystore)
        return http.client.HTTPSConnection(address, timeout=LIMIT_SECONDS, context=context)

    def get(self, path):
        return self.request("GET", path)

    def register(self, subject, label):
        """Registers the schema with this label, and returns its id."""
        return self.request("POST", f"/subjects/{subject}/versions", {"schema": labelled(label)})["id"]

    def label_of(self, schema_id):
        return label_in(self.get(f"/schemas/ids/{schema_id}"))


def labelled(label):
    """A canonical Avro schema. Those with other labels differ from it, and are compatible with it."""
    return json.dumps({"type": "record", "name": "Event", "doc": label, "fields": []}, separators=(",", ":"))


def label_in(response):
    return json.loads(response["schema"])["doc"]


def refusal(call, *arguments, kind=Refused, **options):
    """Returns the error of a call that has to fail."""
    try:
        result = call(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"{call.__name__}{arguments} is not refused: {result}")


@contextlib.contextmanager
def tolerating_outages(*other_codes):
    """Suppresses the errors of a broker that is down, or that reaches no leader."""
    try:
        yield
    except ConnectionError, http.client.IncompleteRead:
        pass
    except Refused as error:
        if error.code not in UNAVAILABLE + other_codes:
            raise


def when_available(call, *arguments, despite=()):
    """Repeats a call during an outage, and while it fails with one of the codes in `despite`."""

    def attempt():
        with tolerating_outages(*despite):
            return [call(*arguments)]

    return eventually(f"{call.__name__}{arguments} is answered", attempt)[0]
