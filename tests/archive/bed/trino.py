"""Trino, on which Athena is based: a server that reads a table's files in a bucket."""

import json
import re
import time
import urllib.request

from harness.process import Process, free_port
from harness.store import ACCESS_KEY, SECRET_KEY
from runner.programs import eventually

from .install import trino

CONFIGURATION = """\
coordinator=true
node-scheduler.include-coordinator=true
http-server.http.port={port}
discovery.uri=http://127.0.0.1:{port}
catalog.config-dir={directory}/catalog
plugin.dir={directory}/plugin
query.max-memory=300MB
"""

HIVE = """\
connector.name=hive
hive.metastore=file
hive.metastore.catalog.dir=local:///metastore
fs.native-local.enabled=true
local.location={directory}
hive.non-managed-table-writes-enabled=true
hive.partition-projection-enabled=true
"""

BUCKET = """\
fs.native-s3.enabled=true
s3.endpoint=http://{store.endpoint}
s3.region=us-east-1
s3.path-style-access=true
s3.aws-access-key={access}
s3.aws-secret-key={secret}
"""

OPTIONS = [
    "-Xmx1200M", "-Djdk.attach.allowAttachSelf=true", "-XX:+UnlockDiagnosticVMOptions", "-Dfile.encoding=UTF-8",
    "-Dconfig=config.properties", "-Dnode.environment=test", "-Dnode.id=test", "-Dnode.bind-ip=127.0.0.1",
    "-Dnode.internal-address=127.0.0.1",
]  # fmt: skip


class Trino:
    """A Trino server with the schema `default`, and with the catalogue that the comments in `iceberg_ddl` describe."""

    def __init__(self, directory, store, iceberg_ddl):
        home = trino()
        directory = directory / "trino"
        (directory / "catalog").mkdir(parents=True)
        (directory / "plugin").mkdir()
        (directory / "plugin/hive").symlink_to(home / "plugin/hive")
        port = free_port()
        self._url = f"http://127.0.0.1:{port}"
        (directory / "config.properties").write_text(CONFIGURATION.format(port=port, directory=directory))
        bucket = BUCKET.format(store=store, access=ACCESS_KEY, secret=SECRET_KEY)
        (directory / "catalog/hive.properties").write_text(HIVE.format(directory=directory) + bucket)
        if iceberg := re.findall(r"^--   (.*\n)", iceberg_ddl, re.MULTILINE):
            (directory / "plugin/iceberg").symlink_to(home / "plugin/iceberg")
            (directory / "catalog/klamm.properties").write_text("".join(iceberg) + bucket)
        words = [
            "java",
            *OPTIONS,
            f"-Dnode.data-dir={directory}",
            "-cp",
            f"{home}/lib/*",
            "io.trino.server.TrinoServer",
        ]
        self._process = Process(words, directory / "log", cwd=directory)
        eventually("Trino answers", self._answers, 180)
        self.rows("CREATE SCHEMA hive.default")

    def define(self, cluster, topic, *words):
        """Defines the table of a topic."""
        for statement in cluster.klamm("table", "ddl", topic, "--engine", "trino", *words).split(";\n"):
            if statement.strip():
                self.rows(statement)

    def rows(self, statement):
        answer, rows = self._ask("/v1/statement", statement.encode()), []
        while True:
            assert "error" not in answer, f"{statement}: {answer['error']['message']}"
            rows += [tuple(row) for row in answer.get("data", [])]
            if "nextUri" not in answer:
                return rows
            answer = self._ask(answer["nextUri"].removeprefix(self._url))

    def kill(self):
        self._process.kill()

    def _ask(self, path, body=None):
        headers = {"X-Trino-User": "test", "X-Trino-Catalog": "hive", "X-Trino-Schema": "default"}
        with urllib.request.urlopen(urllib.request.Request(self._url + path, body, headers)) as answer:
            return json.load(answer)

    def _answers(self):
        assert self._process.is_running(), f"Trino has ended, see {self._process.log}"
        try:
            return self.rows("SELECT 1")
        except OSError, AssertionError:
            time.sleep(0.5)
            return None
