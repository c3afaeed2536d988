"""Returns the credentials of AWS roles: to virtual machines like EC2 (IMDSv2), and to containers like ECS."""

import http.server
import json
import threading

TOKEN_PATH = "/latest/api/token"
TOKEN = "token-of-the-machine"
TTL = "x-aws-ec2-metadata-token-ttl-seconds"
MACHINE_PATH = "/latest/meta-data/iam/security-credentials/"
CONTAINER_PATH = "/container"
PASSWORD = "password-of-the-container"


class Roles:
    """A server for both kinds of roles. The access key ID is `machine` or `container`, and the session token is this
    word after `of-`."""

    def __init__(self):
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{self._server.server_port}"
        # The environment variables of a process on the machine and in the container.
        self.machine = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": url}
        self.container = {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": url + CONTAINER_PATH,
            "AWS_CONTAINER_AUTHORIZATION_TOKEN": PASSWORD,
        }

    def kill(self):
        self._server.shutdown()
        self._server.server_close()


class Answer(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        if self.path == TOKEN_PATH and TTL in self.headers:
            self._answer(200, TOKEN, {TTL: self.headers[TTL]})
        else:
            self._answer(400)

    def do_GET(self):
        if self.path == CONTAINER_PATH:
            is_known, text = self.headers["Authorization"] == PASSWORD, credentials("container")
        else:
            is_known = self.headers["x-aws-ec2-metadata-token"] == TOKEN
            text = {MACHINE_PATH: "a-role", MACHINE_PATH + "a-role": credentials("machine")}.get(self.path)
        self._answer(401 if not is_known else 200 if text else 404, text or "")

    def _answer(self, status, text="", headers=None):
        self.send_response(status)
        for name, value in ({"Content-Length": str(len(text))} | (headers or {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


def credentials(whose):
    return json.dumps(
        {
            "Code": "Success",
            "Type": "AWS-HMAC",
            "AccessKeyId": whose,
            "SecretAccessKey": "a-secret-key",
            "Token": f"of-{whose}",
            "Expiration": "2100-01-01T00:00:00Z",
        }
    )
