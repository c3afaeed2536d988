"""Brokers with ports for devices, and what a test starts beside them. Everything ends with the test."""

import base64
import contextlib
import http.client
import json
import os
import secrets
import shutil
import ssl
import tempfile
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from harness.cluster import Cluster
from harness.process import free_port
from harness.records import QUIET
from harness.store import Directory
from runner.programs import eventually, run

# Brokers and SDKs inherit these, and so never look for the credentials of this machine.
AWS_KEY, AWS_SECRET, REGION = "AKIDEXAMPLE", "a-secret-key", "eu-central-1"
for variable in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[variable]
os.environ |= {
    "AWS_ACCESS_KEY_ID": AWS_KEY,
    "AWS_SECRET_ACCESS_KEY": AWS_SECRET,
    "AWS_REGION": REGION,
    "AWS_DEFAULT_REGION": REGION,
    "AWS_EC2_METADATA_DISABLED": "true",
    "NO_PROXY": "*",
    "no_proxy": "*",
}

SECURITY = {
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "klamm.initial.users": "admin=SCRAM-SHA-512=[password=admin-password]",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin",
    "klamm.cluster.secret": secrets.token_hex(),
    "delegation.token.secret.key": "a-key-that-all-brokers-of-this-test-share",
}


class Record(NamedTuple):
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None
    headers: dict
    timestamp: int


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self):
        return json.loads(self.body)


def password(user):
    return f"{user}-password"


def login(user):
    """Returns the properties with which librdkafka logs in."""
    own = {"sasl.username": user, "sasl.password": password(user)}
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": "SCRAM-SHA-512"} | own


def basic(user, secret=None):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{secret or password(user)}".encode()).decode()}


class Testbed(contextlib.ExitStack):
    """A secured one has logins, ACLs, and TLS on the ports for devices. `_` in the names of settings stands for `.`."""

    def __init__(self, size=1, is_secured=False, **settings):
        super().__init__()
        self.directory = Path(tempfile.mkdtemp(prefix="klamm-pipeline-"))
        self.store = Directory(self.directory)
        self.ca = self.directory / "ca.pem" if is_secured else None
        self._size = size
        self._settings = self.store.settings() | {"klamm.http.listeners": "", "klamm.push.allow": "127.0.0.1,lambda:*"}
        self._settings |= {name.replace("_", "."): value for name, value in settings.items()}

    def __enter__(self):
        if self.ca:
            self._settings = SECURITY | self._tls_settings() | self._settings
        self.cluster = Cluster(self.directory / "cluster", self._size, self._settings, own_settings=self._ports)
        self.callback(self.cluster.kill)
        self.cluster.login = login("admin") if self.ca else {}
        self.brokers = self.cluster.brokers
        self.klamm = self.cluster.klamm
        for broker in self.brokers:
            self.wait_for(broker)
        return self

    def __exit__(self, kind, error, trace):
        super().__exit__(kind, error, trace)
        if isinstance(error, Exception):
            error.add_note(f"logs are in {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def _ports(self, broker):
        broker.http_port, broker.mqtt_port = free_port(), free_port()
        return {
            "listeners": f"{'SASL_PLAINTEXT' if self.ca else 'PLAINTEXT'}://{broker.address}",
            "klamm.ingest.listeners": f"127.0.0.1:{broker.http_port}",
            "klamm.mqtt.listeners": f"127.0.0.1:{broker.mqtt_port}",
            "klamm.audit.log": broker.directory / "audit.log",
        }

    def _tls_settings(self):
        self.certificate("ca", "-addext", "keyUsage=keyCertSign")
        keystore = self.certificate("broker", "-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost")
        settings = {
            "keystore.location": keystore,
            "truststore.location": self.ca,
            "client.auth": "requested",
            "principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
        }
        return {f"listener.name.{port}.ssl.{name}": settings[name] for port in ["ingest", "mqtt"] for name in settings}

    def certificate(self, name, *options):
        """Returns a file with a new key and its certificate."""
        key, certificate = self.directory / f"{name}.key", self.directory / f"{name}.pem"
        words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        if name != "ca":
            words += ["-CA", self.ca, "-CAkey", self.directory / "ca.key", "-addext", "basicConstraints=CA:FALSE"]
        run(*words, "-subj", f"/CN={name}", "-keyout", key, "-out", certificate, *options)
        both = self.directory / f"{name}-keystore.pem"
        both.write_text(key.read_text() + certificate.read_text())
        return both

    def wait_for(self, broker):
        def serves():
            with contextlib.suppress(OSError):
                return self.request("GET", "/health", broker=broker).status == 200

        eventually("the broker serves devices", serves)

    def url(self, path="", broker=None):
        return f"{'https' if self.ca else 'http'}://127.0.0.1:{(broker or self.brokers[0]).http_port}{path}"

    def connect(self, broker=None):
        port = (broker or self.brokers[0]).http_port
        if self.ca:
            return http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=self.ca))
        return http.client.HTTPConnection("127.0.0.1", port)

    def request(self, method, path, body=None, headers=None, broker=None):
        with contextlib.closing(self.connect(broker)) as connection:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def post(self, path, body, content_type="application/json", headers=None, broker=None):
        """Sends a body, as JSON unless it is bytes."""
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        return self.request("POST", path, body, {"Content-Type": content_type} | (headers or {}), broker)

    def create(self, topic, partitions=1, **settings):
        self.cluster.create(topic, partitions, **settings)

    def add_user(self, user, *permissions):
        """Each permission is a text with options of `klamm acl add`."""
        self.klamm("user", "set", user, stdin=password(user))
        for permission in permissions:
            self.klamm("acl", "add", "--user", user, *permission.split())

    def records(self, topic):
        """Reads all records of a topic with librdkafka, by partition and offset."""
        settings = {"bootstrap.servers": self.cluster.addresses, "group.id": "test", "enable.partition.eof": True}
        consumer = Consumer(settings | {"log_level": QUIET, "fetch.wait.max.ms": 10} | self.cluster.login)
        left = set(eventually("the topic is known", lambda: consumer.list_topics(topic, 60).topics[topic].partitions))
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in left])
        read = []

        def has_read_all():
            for one in consumer.consume(1_000_000, 0.1):
                if one.error():
                    assert one.error().code() == KafkaError._PARTITION_EOF, one.error()
                    left.discard(one.partition())
                else:
                    place = one.partition(), one.offset()
                    read.append(Record(*place, one.key(), one.value(), dict(one.headers() or []), one.timestamp()[1]))
            return not left

        eventually(f"{topic} is read", has_read_all)
        consumer.close()
        return sorted(read, key=lambda record: record[:2])

    def values(self, topic):
        return [record.value for record in self.records(topic)]

    def wait_for_mqtt_connections(self, count):
        """A connection counts until its will is written or dropped."""
        series = 'klamm_ingest_connections{port="mqtt"}'
        running = [broker for broker in self.brokers if broker.process.is_running()]
        eventually(f"{count} devices are connected", lambda: sum(broker.metric(series) for broker in running) == count)

    def wait_for_records(self, topic, count):
        return eventually(f"{topic} has {count} records", lambda: len(found := self.records(topic)) >= count and found)

    def audit(self):
        """Returns the entries of all audit logs."""
        logs = [broker.directory / "audit.log" for broker in self.brokers]
        return [json.loads(line) for log in logs if log.exists() for line in log.read_text().split("\n")[:-1]]

    def push(self, name, topic, to, *options, **more):
        """Creates a subscription, and returns its secret."""
        words = ["push", "create", name, "--topic", topic, "--to", to, *options, "--output", "json"]
        return json.loads(self.klamm(*words, **more))["secret"]

    def wait_for_push(self, name, condition):
        """Waits until the status of a subscription meets a condition, and returns it."""

        def meets():
            done = self.cluster.try_klamm("push", "status", name, "--output", "json")
            return done.returncode == 0 and condition(status := json.loads(done.stdout)) and status

        return eventually(f"the status of {name} is as expected", meets)
