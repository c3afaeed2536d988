"""Programs around Spark and Iceberg's Java library. Their sources are in `java/`."""

import json
import subprocess
import urllib.request

from harness.process import Process, free_port
from harness.store import ACCESS_KEY, SECRET_KEY
from runner.programs import OLD_JAVA, environment

from . import install

JAVA = ["java", "-Xmx1G", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.timezone=UTC"]
SPARK_JAVA = [OLD_JAVA, *JAVA[1:]]
KEYS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_REGION": "us-east-1"}
CREDENTIAL = "klamm:a-secret"
# The token that the catalogue accepts until `lose_responses` is called.
FIRST_TOKEN = "t0"


def file_io(store):
    """The properties with which an Iceberg catalogue reaches a bucket."""
    return {
        "io-impl": "org.apache.iceberg.aws.s3.S3FileIO",
        "s3.endpoint": f"http://{store.endpoint}",
        "s3.path-style-access": "true",
    }


class Spark:
    """A local session."""

    def __init__(self, directory):
        opened = [
            f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ["java.nio", "sun.nio.ch", "sun.util.calendar"]
        ]
        words = [
            "setpriv",
            "--pdeathsig",
            "KILL",
            "--",
            *SPARK_JAVA,
            *opened,
            "-cp",
            install.jars("spark"),
            install.JAVA / "Sql.java",
        ]
        with (directory / "spark.log").open("ab") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self._child = subprocess.Popen(words, cwd=directory, env=environment(**KEYS), text=True, **pipes)

    def configure(self, catalog, properties):
        for name, value in properties.items():
            self.rows(f"SET `spark.sql.catalog.{catalog}{'.' if name else ''}{name}`={value}")

    def script(self, statements):
        """Runs statements, and returns the rows of the last."""
        return [self.rows(statement) for statement in statements.split(";\n") if statement.strip()][-1]

    def rows(self, statement):
        print(statement.replace("\n", " "), file=self._child.stdin, flush=True)
        answer = json.loads(self._child.stdout.readline())
        assert "error" not in answer, f"{statement}: {answer['error']}"
        return [tuple(row.values()) for row in answer["rows"]]

    def kill(self):
        self._child.kill()
        self._child.wait()


class RestCatalog:
    """A REST catalogue with the namespace `lake`, which needs a token. Its tables outlast `kill` and `start`."""

    def __init__(self, directory, store):
        self._port, self._directory = free_port(), directory
        self.url = f"http://127.0.0.1:{self._port}"
        own = {"uri": f"jdbc:sqlite:{directory}/catalog.db", "warehouse": "s3://archives/warehouse"}
        self._properties = [f"{name}={value}" for name, value in (own | file_io(store)).items()]
        self.start()

    def start(self):
        words = [
            *SPARK_JAVA,
            "-cp",
            install.jars("spark"),
            install.JAVA / "RestServer.java",
            self._port,
            *self._properties,
        ]
        self._process = Process(words, self._directory / "catalog.log", env=environment(**KEYS))
        self._process.wait_for(self._port)

    def kill(self):
        self._process.kill()

    def settings(self):
        return {"klamm_catalog_rest_uri": self.url, "klamm_catalog_rest_credential": CREDENTIAL}

    def lose_responses(self, share):
        """Loses this share of the responses to commits, and ends all tokens. Returns the number of losses so far."""
        return self._ask(f"losses?{share}")

    def hold_merges(self):
        """Makes the commits of merges wait until an engine has deleted rows."""
        self._ask("hold")

    def has_seen_merge(self):
        return self._ask("merging")

    def _ask(self, path):
        with urllib.request.urlopen(f"{self.url}/{path}") as answer:
            return json.load(answer)
