"""A schema registry for Confluent's serializers and for brokers. It follows the source of Confluent's registry:
`SchemasResource`, `SubjectVersionsResource` and `AbstractSchemaRegistry`."""

import base64
import http.server
import io
import json
import struct
import threading
import urllib.parse

import fastavro


class Registry:
    """`schemas` has the texts of schemas by their ID, for checks that need no subjects. While `is_away` is set,
    requests get no response. `login` is the `user:password` that requests need, and `tls` an `ssl.SSLContext`."""

    def __init__(self, tls=None):
        self.schemas = {}
        self.is_away = False
        self.login = None
        # The subjects that are soft-deleted.
        self.deleted = set()
        # Converts a Protobuf schema for a request that has `format=serialized`, or not.
        self.protobuf_form = lambda schema, _is_serialized: schema
        self._versions = []
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer)
        self._server.registry = self
        self._scheme = "https" if tls else "http"
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    @property
    def url(self):
        return f"{self._scheme}://127.0.0.1:{self._server.server_port}"

    def kill(self):
        self._server.shutdown()
        self._server.server_close()

    def register(self, subject, schema, kind="AVRO", references=()):
        """Adds a version unless the subject has it, and returns it. Each context counts its own IDs."""
        content = {"schema": schema, "schemaType": kind, "references": list(references)}
        own = [one for one in self._versions if one["subject"] == subject]
        if known := [one for one in own if one.items() >= content.items()]:
            return known[0]
        ids = [one["id"] for one in self._versions if context_of(one["subject"]) == context_of(subject)]
        self._versions.append(content | {"subject": subject, "version": len(own) + 1, "id": max(ids, default=0) + 1})
        return self._versions[-1]

    def delete_for_good(self, subject):
        self._versions = [one for one in self._versions if one["subject"] != subject]

    def by_id(self, number, subject):
        """Looks for the ID in the subject, in its namesakes in other contexts, then anywhere in its context."""
        found = [one for one in self._versions if one["id"] == number]
        in_context = [one for one in found if context_of(one["subject"]) == context_of(subject or "")]
        if version := next(iter(of_subject(found, subject) + in_context), None):
            return {name: value for name, value in version.items() if subject or name not in {"subject", "version"}}
        return number in self.schemas and {"schema": self.schemas[number]}

    def by_version(self, subject, version, with_deleted):
        found = [one for one in self._versions if with_deleted or one["subject"] not in self.deleted]
        return next((one for one in of_subject(found, subject) if one["version"] == version), None)


def context_of(subject):
    """Returns `:.name:`, or nothing for the default context."""
    return subject[: subject.index(":", 1) + 1] if subject.startswith(":.") else ""


def of_subject(versions, subject):
    """Returns the versions of a subject, followed by those of its namesakes in other contexts."""
    namesakes = [one for one in versions if one["subject"].removeprefix(context_of(one["subject"])) == subject]
    return [one for one in versions if one["subject"] == subject] + namesakes


class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        registry = self.server.registry
        parts, query = self.target()
        match parts:
            case ["schemas", "ids", number]:
                found, code = registry.by_id(int(number), query.get("subject")), 40403
            case ["subjects", subject, "versions", version]:
                found, code = registry.by_version(subject, int(version), query.get("deleted") == "true"), 40401
            case _:
                found, code = None, 404
        if found and found.get("schemaType") == "PROTOBUF":
            found = found | {"schema": registry.protobuf_form(found["schema"], query.get("format") == "serialized")}
        self.respond(*((200, found) if found else (404, {"error_code": code, "message": "not found"})))

    def do_POST(self):
        """Registers a schema, or looks it up."""
        (_, subject, *_), _ = self.target()
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        content = body["schema"], body.get("schemaType", "AVRO"), body.get("references", ())
        self.respond(200, self.server.registry.register(subject, *content))

    def target(self):
        url = urllib.parse.urlparse(self.path)
        return [urllib.parse.unquote(part) for part in url.path.split("/")[1:]], dict(urllib.parse.parse_qsl(url.query))

    def respond(self, status, body):
        registry = self.server.registry
        if registry.is_away:
            return
        login = registry.login and f"Basic {base64.b64encode(registry.login.encode()).decode()}"
        if login and self.headers["Authorization"] != login:
            status, body = 401, {"error_code": 401, "message": "Unauthorized"}
        body = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def frame(number, value):
    """Adds the schema ID before a value, like Confluent's serializers."""
    return struct.pack(">bI", 0, number) + value


def avro(schema, value):
    output = io.BytesIO()
    fastavro.schemaless_writer(output, schema, value)
    return output.getvalue()
