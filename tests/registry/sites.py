"""Clusters whose brokers serve the registry. Everything ends with the test."""

import contextlib
import secrets
import shutil
import tempfile
from pathlib import Path

from confluent_kafka.admin import AdminClient

from api import Endpoint, when_available
from harness.cluster import SOON, Cluster
from harness.process import free_port
from harness.records import QUIET
from runner.programs import eventually, run

SCHEMAS = "_schemas"
AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"


class Testbed(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.directory = Path(tempfile.mkdtemp(prefix="klamm-registry-"))
        self._site_count = 0

    def __exit__(self, kind, error, trace):
        super().__exit__(kind, error, trace)
        if isinstance(error, Exception):
            error.add_note(f"logs are in {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def start(self, size, settings=None, ca=""):
        """Starts brokers, and does not wait for their cluster."""
        self._site_count += 1
        site = Site(self.directory / f"site-{self._site_count}", size, settings or {}, ca)
        self.callback(site.kill)
        return site

    def site(self, size=3, settings=None):
        return self.start(size, settings).wait_until_formed()

    def secured_site(self):
        """Three brokers with TLS, logins and ACLs. The user `admin` may do everything."""
        self.certificate("ca", "-addext", "keyUsage=keyCertSign")
        ca = str(self.directory / "ca.pem")
        keystore = self.certificate("broker", "-addext", "subjectAltName=IP:127.0.0.1")
        settings = {
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "klamm.initial.users": f"admin=SCRAM-SHA-512=[password={password('admin')}]",
            "authorizer.class.name": AUTHORIZER,
            "super.users": "User:admin",
            "klamm.cluster.secret": secrets.token_hex(),
            "ssl.keystore.location": keystore,
            "listener.name.registry.ssl.keystore.location": keystore,
            "listener.name.registry.ssl.truststore.location": ca,
            "listener.name.registry.ssl.client.auth": "requested",
            "listener.name.registry.ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
        }
        return self.start(3, settings, ca).wait_until_formed()

    def certificate(self, name, *options):
        """Returns a file with a new key and its certificate."""
        file = self.directory / f"{name}.pem"
        words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        if name != "ca":
            words += ["-CA", self.directory / "ca.pem", "-CAkey", self.directory / "ca.key"]
            words += ["-addext", "basicConstraints=CA:FALSE"]
        run(*words, "-subj", f"/CN={name}", "-keyout", file.with_suffix(".key"), "-out", file, *options)
        keystore = file.with_suffix(".keystore")
        keystore.write_text(file.with_suffix(".key").read_text() + file.read_text())
        return str(keystore)


class Site(Cluster):
    """A cluster with default settings, apart from its ports and the given ones. With a `ca`, clients need TLS."""

    def __init__(self, directory, size, settings, ca):
        self._ca = ca
        defaults = dict.fromkeys([*SOON, "default.replication.factor"])
        super().__init__(directory, size, defaults | settings, own_settings=self._own_settings)
        self.login = self._login_of("admin")

    def _own_settings(self, broker):
        settings = {f"klamm.{port}.listeners": f"127.0.0.1:{free_port()}" for port in ["registry", "http"]}
        if self._ca:
            settings |= {"listeners": f"SASL_SSL://{broker.address}", "klamm.audit.log": broker.directory / "audit.log"}
        return settings

    def _login_of(self, user):
        if not self._ca:
            return {}
        protocol = {"security.protocol": "SASL_SSL", "ssl.ca.location": self._ca, "sasl.mechanisms": "SCRAM-SHA-512"}
        return protocol | {"sasl.username": user, "sasl.password": password(user)}

    def properties(self, user="admin"):
        """The settings of librdkafka."""
        return {"bootstrap.servers": self.addresses, "log_level": QUIET} | self._login_of(user)

    def endpoint(self, broker=None, user="admin"):
        address = (broker or self.brokers[0]).settings["klamm.registry.listeners"]
        if self._ca:
            return Endpoint(f"https://{address}", self._ca, user, password(user))
        return Endpoint(f"http://{address}")

    def endpoints(self, user="admin"):
        """Those of the running brokers."""
        return [self.endpoint(broker, user) for broker in self.brokers if broker.process.is_running()]

    def metadata(self):
        admin = AdminClient(self.properties())
        return admin.list_topics(timeout=60)

    def wait_until_formed(self):
        for broker in self.brokers:
            eventually("the broker is ready", lambda log=broker.process.log: " is ready" in log.read_text())
        eventually("the cluster has formed", lambda: len(self.metadata().brokers) == len(self.brokers))
        return self.wait_for_registry()

    def wait_for_registry(self):
        for endpoint in self.endpoints():
            when_available(endpoint.get, "/subjects")
        return self

    def wait_for_replicas(self):
        """Waits until `_schemas` has three replicas in sync, and returns their brokers."""

        def in_sync():
            metadata = self.metadata()
            replicas = metadata.topics[SCHEMAS].partitions[0].isrs if SCHEMAS in metadata.topics else []
            ports = [broker.port for broker in metadata.brokers.values() if broker.id in replicas]
            return len(ports) == 3 and [broker for broker in self.brokers if broker.port in ports]

        return eventually(f"{SCHEMAS} has three replicas in sync", in_sync)

    def add_user(self, user, *permissions):
        """Each permission is a text with options of `klamm acl add`."""
        for permission in permissions:
            self.klamm("acl", "add", "--user", user, *permission.split())
        # The user comes last, so a broker that accepts the password also knows the ACLs.
        self.klamm("user", "set", user, stdin=password(user))
        for endpoint in self.endpoints(user):
            when_available(endpoint.get, "/subjects", despite=(401, 40101))


def password(user):
    return f"{user}-password"
