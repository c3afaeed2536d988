"""A bucket on a real S3 server, and stand-ins for the parts of EKS and STS that give pods the keys of a role."""

import base64
import http.server
import json
import socket
import ssl
import subprocess
import threading
import urllib.parse
from collections.abc import Callable

import tools
from cluster.api import Object
from cluster.network import GATEWAY
from world import NAMESPACE, World

ROLE = "arn:aws:iam::123456789012:role/klamm-archive"
_KEY, _SECRET = "role-key", "role-secret"
# Not the default: the server refuses requests that are signed for another region.
_REGION = "eu-west-1"
_S3_PORT = 7070
_STS_PORT = 7071
_WEBHOOK_PORT = 7072
_TOKEN_FOLDER = "/var/run/secrets/eks.amazonaws.com/serviceaccount"
_CREDENTIALS = f"""<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
<AccessKeyId>{_KEY}</AccessKeyId><SecretAccessKey>{_SECRET}</SecretAccessKey><SessionToken></SessionToken>
<Expiration>2100-01-01T00:00:00Z</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"""


def start(world: World) -> dict[str, object]:
    """Returns the values with which brokers archive there."""
    (world.folder / "s3/archive").mkdir(parents=True)
    words = ["--access", _KEY, "--secret", _SECRET, "--port", f"{GATEWAY}:{_S3_PORT}", "posix", world.folder / "s3"]
    with (world.folder / "s3.log").open("w") as log:
        subprocess.Popen([tools.s3_server(), "--region", _REGION, *words], env={}, stdout=log, stderr=log)

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((GATEWAY, _S3_PORT)) == 0

    world.eventually("the S3 server listens", listens)
    _serve_sts(world)
    _serve_webhook(world)
    return {
        "archive": {"url": "s3://archive/klamm", "roleArn": ROLE},
        "settings": {"klamm.archive.s3.endpoint": f"http://{GATEWAY}:{_S3_PORT}", "klamm.archive.interval.ms": 1000},
        "extraEnv": [{"name": "AWS_ENDPOINT_URL_STS", "value": f"http://{GATEWAY}:{_STS_PORT}"}],
    }


def _serve_sts(world: World) -> None:
    """The role trusts the service account that the manual names, and the API server verifies its token."""

    def respond(request: str) -> str:
        form = dict(urllib.parse.parse_qsl(request))
        review = {"spec": {"token": form["WebIdentityToken"], "audiences": ["sts.amazonaws.com"]}}
        user = world.api.call("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review)["status"]["user"]
        asked = form["Action"], form["RoleArn"], user.get("username")
        assert asked == ("AssumeRoleWithWebIdentity", ROLE, f"system:serviceaccount:{NAMESPACE}:klamm"), asked
        return _CREDENTIALS

    _serve(_STS_PORT, respond)


def _serve_webhook(world: World) -> None:
    """Changes new pods as EKS does: see the README of github.com/aws/amazon-eks-pod-identity-webhook."""

    def respond(request: str) -> str:
        review = json.loads(request)
        spec = review["request"]["object"]["spec"]
        account = world.objects("serviceaccounts")[spec["serviceAccountName"]]
        if role := account["metadata"].get("annotations", {}).get("eks.amazonaws.com/role-arn"):
            _add_role(spec, role)
        patch = _base64(json.dumps([{"op": "replace", "path": "/spec", "value": spec}]))
        response = {"uid": review["request"]["uid"], "allowed": True, "patchType": "JSONPatch", "patch": patch}
        return json.dumps(review | {"response": response})

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(world.folder / "tls.crt", world.folder / "tls.key")
    _serve(_WEBHOOK_PORT, respond, tls)
    authority = _base64((world.folder / "ca.crt").read_text())
    webhook = {
        "name": "pod-identity.example.test",
        "clientConfig": {"url": f"https://{GATEWAY}:{_WEBHOOK_PORT}", "caBundle": authority},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
    world.api.call("POST", path, {"metadata": {"name": "pod-identity"}, "webhooks": [webhook]})


def _add_role(pod_spec: Object, role: str) -> None:
    token = {"serviceAccountToken": {"audience": "sts.amazonaws.com", "path": "token"}}
    pod_spec["volumes"].append({"name": "aws", "projected": {"sources": [token]}})
    variables = {
        "AWS_ROLE_ARN": role,
        "AWS_WEB_IDENTITY_TOKEN_FILE": f"{_TOKEN_FOLDER}/token",
        "AWS_REGION": _REGION,
        "AWS_STS_REGIONAL_ENDPOINTS": "regional",
    }
    for container in pod_spec["containers"]:
        container["volumeMounts"].append({"name": "aws", "mountPath": _TOKEN_FOLDER, "readOnly": True})
        container["env"] += [{"name": name, "value": value} for name, value in variables.items()]


def _serve(port: int, respond: Callable[[str], str], tls: ssl.SSLContext | None = None) -> None:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = respond(self.rfile.read(int(self.headers["Content-Length"])).decode()).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.ThreadingHTTPServer((GATEWAY, port), Handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
