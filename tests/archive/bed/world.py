"""The environment of a check: a folder, brokers, stores and query engines. Everything ends with the check."""

import shutil
import tempfile
from pathlib import Path

from harness.cluster import Cluster
from harness.duck import Duck
from harness.process import Process
from harness.store import Bucket, Directory, NoStore

from .aws import Aws
from .glue import Glue
from .java import RestCatalog, Spark
from .postgres import Postgres
from .registry import Registry
from .roles import Roles
from .trino import Trino


class World:
    def __init__(self, server, is_full):
        self.directory = Path(tempfile.mkdtemp(prefix="klamm-world-"))
        self._server = server
        self._is_full = is_full
        self._running = []

    def __enter__(self):
        return self

    def __exit__(self, _kind, error, _trace):
        for one in reversed(self._running):
            one.kill()
        if isinstance(error, Exception):
            error.add_note(f"logs are in {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def either(self, small, full):
        """Returns the value for the short form of the check, or for its full form."""
        return full if self._is_full else small

    def bucket(self, is_distant=False):
        return self._own(Bucket(self.directory, self._server, is_distant))

    def aws(self):
        return self._own(Aws(self.directory))

    def glue(self):
        return self._own(Glue(self.aws()))

    def rest_catalog(self, store):
        return self._own(RestCatalog(self.directory, store))

    def postgres(self):
        return self._own(Postgres(self.directory))

    def roles(self):
        return self._own(Roles())

    def program(self, words, log, **options):
        return self._own(Process(words, self.directory / log, **options))

    def shared_directory(self, folder=""):
        (self.directory / folder).mkdir(exist_ok=True)
        return Directory(self.directory / folder)

    def no_store(self):
        return NoStore()

    def cluster(self, store, size=1, disk_mebibytes=None, data=(), own_settings=lambda _broker: {}, **settings):
        """Starts brokers that archive to the store. `disk_mebibytes` limits their disks, and `data` contains
        directories to copy as their log directories. `_` in the names of settings stands for `.`."""
        settings = {name.replace("_", "."): value for name, value in settings.items()}
        name = f"cluster-{sum(isinstance(one, Cluster) for one in self._running)}"
        settings = store.settings() | settings
        return self._own(Cluster(self.directory / name, size, settings, disk_mebibytes, data, own_settings))

    def registry(self, tls=None):
        """Starts a schema registry without schemas; its `url` is for the setting `klamm_schema_registry_url`."""
        return self._own(Registry(tls))

    def duckdb(self, cluster, store, topic):
        return Duck(cluster, store, topic)

    def spark(self):
        return self._own(Spark(self.directory))

    def trino(self, store, iceberg_ddl=""):
        return self._own(Trino(self.directory, store, iceberg_ddl))

    def _own(self, running):
        self._running.append(running)
        return running
