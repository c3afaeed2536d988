"""Logins at Apache Kafka, its ACLs, and where secrets must not appear."""

import base64
import datetime
import http.server
import secrets
import threading
import unittest.mock
import urllib.parse
import urllib.request

import botocore.auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from confluent_kafka import KafkaError
from confluent_kafka.admin import AclBinding, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion
from testbed import Testbed

from harness.store import Directory
from runner.programs import eventually, run

PASSWORD = f"password-{secrets.token_hex(8)}"
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"


class Provider(http.server.BaseHTTPRequestHandler):
    """Issues tokens, and tells the broker whose a token is. It checks those of MSK with botocore's signer."""

    def do_POST(self):
        form = self.rfile.read(int(self.headers["Content-Length"]))
        login = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode()
        is_right = (login, form) == (f"mirror:{PASSWORD}", b"grant_type=client_credentials&scope=read%20all")
        self.answer('{"access_token": "issued"}' if is_right else None)

    def do_GET(self):
        self.answer("mirror" if self.path == "/issued" or is_signed(self.path[1:]) else None)

    def answer(self, text):
        self.send_response(200 if text else 401)
        self.end_headers()
        self.wfile.write((text or "").encode())

    def log_message(self, *_):
        pass


def is_signed(token):
    url = urllib.parse.urlsplit(base64.urlsafe_b64decode(token + "===").decode())
    given = dict(urllib.parse.parse_qsl(url.query))
    request = AWSRequest("GET", "https://kafka.eu-central-1.amazonaws.com/", params={"Action": "kafka-cluster:Connect"})
    signed_at = datetime.datetime.strptime(given["X-Amz-Date"], "%Y%m%dT%H%M%S%z")
    with unittest.mock.patch("botocore.auth.get_current_datetime", lambda: signed_at):
        botocore.auth.SigV4QueryAuth(
            Credentials("AKIDEXAMPLE", PASSWORD), "kafka-cluster", "eu-central-1", 900
        ).add_auth(request)
    given.pop("User-Agent", None)
    return url.netloc in request.url and given == dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(request.url).query))


def certificate(bed, name, *options):
    """Returns a file with a new key and its certificate."""
    key, own = bed.directory / f"{name}.key", bed.directory / f"{name}.pem"
    signer = [] if name == "ca" else ["-CA", bed.directory / "ca.pem", "-CAkey", bed.directory / "ca.key"]
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "rsa:2048",
        "-nodes",
        "-subj",
        f"/CN={name}",
        "-keyout",
        key,
        "-out",
        own,
        *signer,
        *options,
    )
    return bed.file(f"{name}.pem", key.read_text() + own.read_text())


def module(name, package="org.apache.kafka.common.security", **options):
    """Returns a JAAS configuration."""
    return f"{package}.{name}LoginModule required" + "".join(f' {key}="{text}"' for key, text in options.items()) + ";"


def allow(side, user, operation, kind, name):
    (created,) = side.admin.create_acls(
        [AclBinding(kind, name, "literal", f"User:{user}", "*", operation, "allow")]
    ).values()
    created.result()


def secured_kafka(bed):
    provider = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider)
    threading.Thread(target=provider.serve_forever, daemon=True).start()
    bed.callback(provider.shutdown)
    url = f"http://127.0.0.1:{provider.server_port}/"
    certificate(bed, "ca")
    leaf = ["-addext", "basicConstraints=CA:FALSE"]
    bearer = module("oauthbearer.OAuthBearer", unsecuredLoginStringClaim_sub="broker", introspection=url)
    settings = {
        "authorizer.class.name": AUTHORIZER,
        "super.users": "User:ANONYMOUS",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": certificate(bed, "broker", *leaf, "-addext", "subjectAltName=IP:127.0.0.1"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": bed.directory / "ca.pem",
        "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
        "listener.name.tls.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "connections.max.reauth.ms": 3000,
        "listener.name.sasl.plain.sasl.jaas.config": module("plain.Plain", user_mirror=PASSWORD),
        "listener.name.sasl.oauthbearer.sasl.jaas.config": bearer,
        "listener.name.sasl.oauthbearer.sasl.server.callback.handler.class": "Introspection",
    }
    settings |= {f"listener.name.sasl.scram-sha-{bits}.sasl.jaas.config": module("scram.Scram") for bits in [256, 512]}
    kafka = bed.kafka(listeners={"SASL": "SASL_SSL", "TLS": "SSL"}, settings=settings)
    for mechanism in [ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512]:
        user = UserScramCredentialUpsertion("mirror", ScramCredentialInfo(mechanism, 4096), PASSWORD.encode())
        kafka.admin.alter_user_scram_credentials([user])["mirror"].result()
    ca, ports = bed.directory / "ca.pem", kafka.cluster.ports
    trust = f"ssl.truststore.type=PEM\nssl.truststore.location={ca}\n"
    sasl = f"bootstrap.servers=127.0.0.1:{ports['SASL']}\nsecurity.protocol=SASL_SSL\n"
    user = {"username": "mirror", "password": PASSWORD}
    client = {"clientId": "mirror", "clientSecret": PASSWORD, "scope": "read all"}
    keys = {"awsRegion": "eu-central-1", "awsAccessKeyId": "AKIDEXAMPLE", "awsSecretAccessKey": PASSWORD}

    def of_java(mechanism, jaas):
        return f"{sasl}{trust}sasl.mechanism={mechanism}\nsasl.jaas.config={jaas}\n"

    logins = {
        "plain": of_java("PLAIN", module("plain.Plain", **user)),
        "scram512": of_java("SCRAM-SHA-512", module("scram.Scram", **user)),
        "scram256": f"{sasl}ssl.ca.location={ca}\nsasl.mechanisms=SCRAM-SHA-256\n"
        f"sasl.username=mirror\nsasl.password={PASSWORD}",
        "oauth": of_java("OAUTHBEARER", module("oauthbearer.OAuthBearer", **client))
        + f"sasl.oauthbearer.token.endpoint.url={url}",
        "iam": of_java("AWS_MSK_IAM", module("iam.IAM", "software.amazon.msk.auth", **keys)),
        "certificate": f"bootstrap.servers=127.0.0.1:{ports['TLS']}\nsecurity.protocol=SSL\n{trust}"
        f"ssl.keystore.type=PEM\nssl.keystore.location={certificate(bed, 'mirror', *leaf)}",
    }
    return kafka, logins


def test_each_login_works_and_no_secret_appears():
    with Testbed() as bed:
        kafka, logins = secured_kafka(bed)
        store = Directory(bed.directory)
        klamm = bed.klamm(3, store.settings() | {"klamm.log.level": "debug"})
        for name, login in logins.items():
            kafka.create(name)
            kafka.write(name, range(10))
            for operation in ["read", "describe_configs"]:
                allow(kafka, "mirror", operation, "topic", name)
            create = [
                "create",
                name,
                "--topics",
                name,
                "--no-acls",
                "--set",
                "remote.storage.enable=true",
                "--from-config",
            ]
            if PASSWORD in login:
                assert "login" in klamm.refusal(*create, bed.file("wrong", login.replace(PASSWORD, "wrong")))
            klamm.mirror(*create, bed.file(name, login))
        role = logins["iam"].partition(" awsAccessKeyId")[0] + ";"
        assert "klamm.mirror.aws.role.enable" in klamm.refusal(
            "create", "role", "--topics", "iam", "--from-config", bed.file("role", role)
        )
        # Sessions last three seconds.
        for name in logins:
            klamm.wait_for_topic(name, name, obstacles=[])
            kafka.write(name, range(10, 20))
            klamm.wait_for_copy(kafka, name)
            klamm.cluster.wait_until_archived(name, 20)
        assert "permission" in klamm.refusal("promote", "plain")
        assert klamm.wait_for_topic("plain", "plain", state="following")["fence"] is None

        key = (bed.directory / "mirror.key").read_text().split("\n")[5]
        pages = [
            urllib.request.urlopen(f"http://127.0.0.1:{klamm.brokers[0].admin_port}/{path}").read()
            for path in ["mirrors", "metrics"]
        ]
        folders = [store.directory, *(broker.directory for broker in klamm.brokers)]
        for content in pages + [
            file.read_bytes()
            for folder in folders
            for file in folder.rglob("*")
            if file.is_file() and file.stat().st_size < 1 << 26
        ]:
            assert PASSWORD.encode() not in content and key.encode() not in content
        assert not any('"sealed":"' in file.read_text() for file in store.directory.rglob("*.json"))


def test_a_login_survives_the_replacement_of_the_clusters_secret():
    with Testbed() as bed:
        kafka, logins = secured_kafka(bed)
        klamm = bed.klamm()
        kafka.create("orders")
        allow(kafka, "mirror", "all", "topic", "orders")
        klamm.mirror(
            "create", "old", "--topics", ".*", "--no-acls", "--from-config", bed.file("login", logins["plain"])
        )
        (broker,) = klamm.brokers
        old, new = broker.settings["klamm.cluster.secret"], secrets.token_hex()
        for number, value in enumerate([f"{new},{old}", new]):
            klamm.cluster.stop()
            broker.settings["klamm.cluster.secret"] = value
            broker.start()
            # The round that finds this topic has stored the login again before.
            topic = f"orders-{number}"
            kafka.create(topic)
            allow(kafka, "mirror", "all", "topic", topic)
            kafka.write(topic, range(10))
            klamm.wait_for_copy(kafka, topic)


def test_acls_are_copied_but_not_the_fence():
    with Testbed() as bed:
        kafka, logins = secured_kafka(bed)
        klamm = bed.klamm(1, {"authorizer.class.name": AUTHORIZER, "super.users": "User:ANONYMOUS"})
        for topic in ["orders", "payments"]:
            kafka.create(topic)
            allow(kafka, "mirror", "all", "topic", topic)
        allow(kafka, "mirror", "all", "broker", "kafka-cluster")
        allow(kafka, "alice", "read", "group", "billing")
        allow(kafka, "bob", "read", "topic", "unselected")
        klamm.mirror(
            "create", "old", "--topics", ".*", "--forward", "--from-config", bed.file("login", logins["plain"])
        )

        def acls():
            return klamm.cluster.klamm("acl", "list")

        eventually("the ACLs are copied", lambda: "orders" in acls() and "billing" in acls())
        assert klamm.write("orders", ["forwarded"]) == [0]
        klamm.promote("orders", "--fence", "acl")
        login = {
            "security_protocol": "SASL_SSL",
            "ssl_ca_location": str(bed.directory / "ca.pem"),
            "sasl_mechanisms": "PLAIN",
        }
        login |= {
            "sasl_username": "mirror",
            "sasl_password": PASSWORD,
            "bootstrap_servers": f"127.0.0.1:{kafka.cluster.ports['SASL']}",
        }
        assert kafka.produce("orders", ["forgotten"], **login)[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
        allow(kafka, "carol", "read", "topic", "payments")
        eventually("the next round has copied", lambda: "carol" in acls())
        assert not any(text in acls().lower() for text in ["deny", "bob", "kafka-cluster"])
        klamm.write("orders", ["own"])
        klamm.mirror("revert", "old", "orders")
        assert kafka.write("orders", ["back"], **login) == [2]
