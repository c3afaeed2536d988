"""A mock of STS's action GetWebIdentityToken, and of one account's token issuer.

Requests and responses follow the API model in AWS's SDKs. The mock does not verify the requests' signatures."""

import base64
import datetime
import http.server
import json
import os
import threading
import time
import urllib.parse
import uuid

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils

ACCESS_KEY = "AKIDEXAMPLE"
REGION = "eu-west-1"
NAMESPACE = "https://sts.amazonaws.com/doc/2011-06-15/"
P384_BYTES = 48


class Sts(http.server.ThreadingHTTPServer):
    """Issues tokens for one role, if the conditions of its policy allow the request. A token lasts `seconds`, however
    long the request asks for."""

    def __init__(self, role, policy, seconds):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.role = role
        self.seconds = seconds
        # If set, tokens have expired although the response says otherwise. A client would not send them if it knew.
        self.is_stale = False
        # When each token that was issued expires, in seconds since 1970.
        self.expiries = []
        self.url = f"http://127.0.0.1:{self.server_port}"
        (self._statement,) = policy["Statement"]
        self._key = ec.generate_private_key(ec.SECP384R1())
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *error):
        self.shutdown()
        super().__exit__(*error)

    def variables(self):
        """The environment in which an AWS SDK finds this mock, and nothing else."""
        return {
            "AWS_ENDPOINT_URL_STS": self.url,
            "AWS_REGION": REGION,
            "AWS_ACCESS_KEY_ID": ACCESS_KEY,
            "AWS_SECRET_ACCESS_KEY": "example",
            "AWS_SESSION_TOKEN": "example",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        }

    def allows(self, action, audiences, seconds):
        conditions = self._statement["Condition"]
        return (
            (self._statement["Effect"], self._statement["Action"]) == ("Allow", f"sts:{action}")
            and set(audiences) == {conditions["ForAllValues:StringEquals"]["sts:IdentityTokenAudience"]}
            and 60 <= seconds <= conditions["NumericLessThanEquals"]["sts:DurationSeconds"]
        )

    def token(self, audience, now):
        issued = now - 3600 if self.is_stale else now
        claims = {
            "iss": self.url,
            "sub": self.role,
            "aud": audience,
            "iat": issued,
            "exp": issued + self.seconds,
            "jti": str(uuid.uuid4()),
            "https://sts.amazonaws.com/": {
                "aws_account": self.role.split(":")[4],
                "source_region": REGION,
                "principal_id": self.role,
            },
        }
        header = {"alg": "ES384", "typ": "JWT", "kid": "1"}
        signed = ".".join(_encoded(json.dumps(part).encode()) for part in [header, claims])
        numbers = utils.decode_dss_signature(self._key.sign(signed.encode(), ec.ECDSA(hashes.SHA384())))
        return f"{signed}.{_encoded(b''.join(number.to_bytes(P384_BYTES) for number in numbers))}"

    def keys(self):
        point = self._key.public_key().public_numbers()
        coordinates = {"x": _encoded(point.x.to_bytes(P384_BYTES)), "y": _encoded(point.y.to_bytes(P384_BYTES))}
        return {"keys": [{"kty": "EC", "crv": "P-384", "alg": "ES384", "use": "sig", "kid": "1"} | coordinates]}


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/.well-known/jwks.json":
            self._respond(200, "application/json", json.dumps(self.server.keys()))
        else:
            self.send_error(404)

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        audiences = [value for name, value in form.items() if name.startswith("Audience.member.")]
        if f"Credential={ACCESS_KEY}/" not in self.headers.get("Authorization", ""):
            self._refuse(403, "InvalidClientTokenId")
        elif form.get("SigningAlgorithm") != "ES384":
            self._refuse(400, "ValidationError")
        # A condition on a missing key is false, so the duration has no default here.
        elif not self.server.allows(form["Action"], audiences, int(form.get("DurationSeconds", 0))):
            self._refuse(403, "AccessDenied")
        else:
            self._issue(audiences[0])

    def _issue(self, audience):
        now = int(time.time())
        self.server.expiries.append(now + self.server.seconds)
        expiry = datetime.datetime.fromtimestamp(now + self.server.seconds, datetime.UTC)
        body = f"""<GetWebIdentityTokenResponse xmlns="{NAMESPACE}">
          <GetWebIdentityTokenResult>
            <WebIdentityToken>{self.server.token(audience, now)}</WebIdentityToken>
            <Expiration>{expiry:%Y-%m-%dT%H:%M:%SZ}</Expiration>
          </GetWebIdentityTokenResult>
          <ResponseMetadata><RequestId>{uuid.uuid4()}</RequestId></ResponseMetadata>
        </GetWebIdentityTokenResponse>"""
        self._respond(200, "text/xml", body)

    def _refuse(self, status, code):
        error = f"<Error><Type>Sender</Type><Code>{code}</Code><Message>{code}</Message></Error>"
        self._respond(status, "text/xml", f'<ErrorResponse xmlns="{NAMESPACE}">{error}</ErrorResponse>')

    def _respond(self, status, kind, text):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


def _encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
