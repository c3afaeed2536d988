"""Debian's PostgreSQL, with a log that Debezium can read."""

import json
import os
import shutil
import tempfile
from pathlib import Path

from harness.process import Process, free_port
from runner.programs import attempt, eventually

USER = "shop"
DATABASE = "postgres"

# PostgreSQL refuses to run as root. A change of user clears the signal that ends a process with its parent.
AS_NOBODY = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig", "KILL", "--"]


class Postgres:
    def __init__(self, directory):
        self._programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        self._data = Path(tempfile.mkdtemp(prefix="klamm-postgres-"))
        self.port = free_port()
        as_user = []
        if os.geteuid() == 0:
            shutil.chown(self._data, "nobody")
            as_user = AS_NOBODY
        options = ["--pgdata", self._data, "--username", USER, "--auth=trust", "--encoding=UTF8", "--no-sync"]
        created = attempt(*as_user, self._programs / "initdb", *options)
        assert created.returncode == 0, created.stderr
        settings = ["wal_level=logical", "fsync=off", "timezone=UTC", "unix_socket_directories=", f"port={self.port}"]
        words = [self._programs / "postgres", "-D", self._data, *(f"--{setting}" for setting in settings)]
        self._process = Process([*as_user, *words], directory / "postgres.log", cwd=self._data)
        eventually("PostgreSQL answers", lambda: self._psql("SELECT 1").returncode == 0)

    def run(self, statements: str) -> str:
        done = self._psql(statements)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def rows(self, query: str) -> list[dict]:
        return [json.loads(line) for line in self.run(f"SELECT row_to_json(it) FROM ({query}) it").splitlines()]

    def connector_settings(self) -> str:
        login = {"hostname": "127.0.0.1", "port": self.port, "user": USER, "password": "unused", "dbname": DATABASE}
        return "".join(f"database.{name}={value}\n" for name, value in login.items())

    def kill(self):
        self._process.kill()
        shutil.rmtree(self._data, ignore_errors=True)

    def _psql(self, statements):
        address = f"postgresql://{USER}@127.0.0.1:{self.port}/{DATABASE}"
        options = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1"]
        return attempt(self._programs / "psql", *options, address, stdin=statements, limit=None)
