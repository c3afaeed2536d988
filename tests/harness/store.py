"""Stores for archives: a bucket of an S3 server behind a proxy that can inject faults, or a directory."""

import contextlib
import json
import threading
import urllib.request

import boto3

from runner.install import go_program
from runner.programs import run

from .process import Process, free_port

ACCESS_KEY = "someone"
SECRET_KEY = "a-secret-key"
BUCKET = "archives"


class S3Server:
    """An empty bucket on its own server.

    A distant bucket is for measurements: brokers use TLS as with the S3 of AWS, and the server only gets processor time
    that no other process needs, because it would normally run elsewhere.
    """

    def __init__(self, directory, server, is_distant=False):
        self._versions = directory / "versions"
        self._versions.mkdir()
        self.directory = directory / "store"
        (self.directory / BUCKET).mkdir(parents=True)
        self._server = server
        self._port = free_port()
        self._log = directory / f"{server}.log"
        # MinIO can only use TLS for all clients or for none.
        self._tls = Tls(directory) if is_distant and server != "minio" else None
        self._before = ["chrt", "--idle", "0"] if is_distant else []
        self.start()

    def start(self):
        self._processes = [self._serve(self._port)]
        if self._tls:
            self._processes.append(self._serve(self._tls.port, "--cert", self._tls.certificate, "--key", self._tls.key))

    def _serve(self, port, *more):
        if self._server == "minio":
            words = [go_program("minio"), "server", "--address", f"127.0.0.1:{port}", self.directory]
        else:
            words = [go_program("versitygw"), "--access", ACCESS_KEY, "--secret", SECRET_KEY, *more]
            words += ["--port", f"127.0.0.1:{port}", "--quiet", "posix", "--versioning-dir", self._versions]
            words += [self.directory]
        environment = {
            "PATH": "/usr/bin:/bin", "HOME": str(self.directory), "MINIO_BROWSER": "off",
            "MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY,
        }  # fmt: skip
        process = Process([*self._before, *words], self._log, env=environment)
        process.wait_for(port)
        return process

    def pids(self):
        return [process.pid for process in self._processes]

    def kill(self):
        for process in self._processes:
            process.kill()

    @property
    def endpoint(self):
        """The address for query engines, which bypasses the proxy and its faults."""
        return f"127.0.0.1:{self._port}"

    @property
    def client(self):
        """A boto3 client that bypasses the proxy and its faults."""
        return client_at(f"http://{self.endpoint}")


class Bucket(S3Server):
    """An `S3Server` that brokers reach through Toxiproxy."""

    def __init__(self, directory, server, is_distant=False):
        super().__init__(directory, server, is_distant)
        self.proxy = Proxy(directory, self._tls.port if self._tls else self._port, self._before)

    @property
    def client_through_proxy(self):
        """A boto3 client that uses the proxy like the brokers."""
        return client_at(f"http://127.0.0.1:{self.proxy.port}")

    def settings(self):
        """Broker settings, which use the proxy."""
        scheme = "https" if self._tls else "http"
        return {
            "klamm.archive.url": f"s3://{BUCKET}/klamm",
            "klamm.archive.s3.endpoint": f"{scheme}://127.0.0.1:{self.proxy.port}",
            "klamm.archive.s3.ca.bundle": self._tls.certificate if self._tls else "",
            "klamm.archive.s3.access.key.id": ACCESS_KEY,
            "klamm.archive.s3.secret.access.key": SECRET_KEY,
        }


class Tls:
    """A port with TLS and a certificate for this machine."""

    def __init__(self, directory):
        self.port = free_port()
        self.certificate, self.key = directory / "store.pem", directory / "store.key"
        words = ["openssl", "req", "-x509", "-nodes", "-days", "2", "-newkey", "ec"]
        words += ["-pkeyopt", "ec_paramgen_curve:prime256v1", "-subj", "/CN=127.0.0.1"]
        words += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"]
        run(*words, "-keyout", self.key, "-out", self.certificate)


def client_at(url, service="s3"):
    """Creates a boto3 client with the credentials of all servers in these tests."""
    keys = {"aws_access_key_id": ACCESS_KEY, "aws_secret_access_key": SECRET_KEY}
    return boto3.client(service, endpoint_url=url, region_name="us-east-1", **keys)


class Directory:
    """A directory that all brokers share."""

    def __init__(self, directory):
        self.directory = directory / "archive"

    def settings(self):
        return {"klamm.archive.url": f"dir:{self.directory}"}


class NoStore:
    """For brokers without an archive."""

    def settings(self):
        return {}


class Proxy:
    """Toxiproxy in front of a port."""

    def __init__(self, directory, upstream, before=()):
        self._api = free_port()
        self.port = free_port()
        words = [*before, go_program("toxiproxy"), "-host", "127.0.0.1", "-port", self._api]
        self._process = Process(words, directory / "toxiproxy.log")
        self._process.wait_for(self._api)
        listen = f"127.0.0.1:{self.port}"
        self._ask("POST", "/proxies", name="store", listen=listen, upstream=f"127.0.0.1:{upstream}", enabled=True)

    def set_enabled(self, is_enabled):
        """Enables or disables the proxy. Disabling it also closes existing connections."""
        self._ask("POST", "/proxies/store", enabled=is_enabled)

    def add(self, kind, stream="downstream", share=1.0, **attributes):
        """Adds a fault to this share of the connections; see Toxiproxy's list of toxics."""
        self._ask(
            "POST", "/proxies/store/toxics", name=kind, type=kind, stream=stream, toxicity=share, attributes=attributes
        )

    def remove(self, kind):
        self._ask("DELETE", f"/proxies/store/toxics/{kind}")

    @contextlib.contextmanager
    def losing_answers(self, share):
        """Loses this share of the responses, although the server has executed the requests."""
        self.add("limit_data", share=share, bytes=0)
        is_over = threading.Event()

        def throw_dice():
            # Toxiproxy selects the affected connections only once, and clients would keep using the others. So select
            # them again repeatedly.
            while not is_over.wait(0.02):
                self._ask("POST", "/proxies/store/toxics/limit_data", toxicity=share, attributes={"bytes": 0})

        thrower = threading.Thread(target=throw_dice, daemon=True)
        thrower.start()
        try:
            yield
        finally:
            is_over.set()
            thrower.join()
        self.remove("limit_data")

    def _ask(self, method, path, **content):
        url = f"http://127.0.0.1:{self._api}{path}"
        request = urllib.request.Request(url, json.dumps(content).encode(), method=method)
        with urllib.request.urlopen(request) as answer:
            return answer.read()
