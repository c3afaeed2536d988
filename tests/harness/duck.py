"""DuckDB, which reads a table's files directly from the archive."""

import pathlib

import duckdb

from runner.programs import eventually

from .store import ACCESS_KEY, SECRET_KEY

# DuckDB's errors if a broker commits during a statement.
RACES = [
    # It reads a table as it was when the statement began, and the table may be a moment newer.
    "does not contain a metadata-log",
    # It reads this object with two requests, and each commit replaces it.
    'version-hint.text" changed after it was opened',
]


class Duck:
    """Queries a topic's table, as defined by the statement from `klamm table ddl`."""

    def __init__(self, cluster, store, topic):
        # Extensions come from pinned packages. DuckDB would download a missing one.
        options = {"allow_unsigned_extensions": "true", "autoinstall_known_extensions": "false"}
        self._database = duckdb.connect(config=options)
        self._database.execute("SET TimeZone = 'UTC'")
        packages = pathlib.Path(duckdb.__file__).parents[1]
        for name in ["httpfs", "avro", "iceberg"]:
            for extension in packages.glob(f"**/{name}.duckdb_extension"):
                self._database.execute(f"LOAD '{extension}'")
        if hasattr(store, "endpoint"):
            self._database.execute(
                f"CREATE SECRET (TYPE s3, KEY_ID '{ACCESS_KEY}', SECRET '{SECRET_KEY}', ENDPOINT '{store.endpoint}', "
                "URL_STYLE 'path', USE_SSL false, REGION 'us-east-1')"
            )
        self._cluster = cluster
        self._topic = topic
        self._archive = store.settings()["klamm.archive.url"].removeprefix("dir:")

    def rows(self, query, errors=False):
        """Returns all rows of a query, in which `{table}` stands for the table (or its error table) and `{archive}` for
        the archive's URL."""
        return self.ask(query.format(table=self.define(*["--errors"] * errors), archive=self._archive))

    def define(self, *options):
        """Defines the table with the brokers' current statement and returns its name. The brokers need the store for
        this."""
        words = ["table", "ddl", self._topic, "--engine", "duckdb", *options]
        # A broker opens its archive after it accepts connections.
        eventually("the archive is open", lambda: self._cluster.try_klamm(*words).returncode == 0)
        definition = self._cluster.klamm(*words)
        self.ask(definition)
        return definition.split(" VIEW ")[1].split()[0]

    def ask(self, query):
        """Runs a query with tables that are already defined."""

        def attempt():
            try:
                return self._database.execute(query)
            except duckdb.Error as error:
                if not any(text in str(error) for text in RACES):
                    raise
                return None

        return eventually("no commit disturbs the query", attempt).fetchall()

    def one(self, query, errors=False):
        """Returns the only row of a query."""
        (row,) = self.rows(query, errors)
        return row

    def files(self, pattern):
        """Returns the names of the archive's objects that match a pattern such as `log/**`."""
        return [name for (name,) in self._database.execute(f"FROM glob('{self._archive}/{pattern}')").fetchall()]

    def texts(self, pattern):
        """Returns the contents of the objects that match a pattern."""
        texts = f"SELECT content FROM read_text('{self._archive}/{pattern}')"
        return [text for (text,) in self._database.execute(texts).fetchall()]
