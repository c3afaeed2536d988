"""A broker that decodes values with a registry, for tables and for searches."""

import json
import urllib.parse
import urllib.request
from decimal import Decimal

from harness import records
from harness.process import free_port
from runner.programs import attempt, binary, eventually


class Decoding:
    """`settings` are those of the broker. Each broker of a world needs another `folder` for its archive."""

    def __init__(self, world, folder="", **settings):
        self._world = world
        self._store = world.shared_directory(folder)
        self._http = f"127.0.0.1:{free_port()}"
        self.cluster = world.cluster(self._store, klamm_http_listeners=self._http, **settings)
        self._counts = {}

    def restart_with_glue(self, glue, is_enabled=True):
        (broker,) = self.cluster.brokers
        broker.process.stop()
        broker.settings |= {
            "klamm.schema.glue.enable": json.dumps(is_enabled),
            "klamm.catalog.glue.endpoint": glue.url,
        }
        broker.start(**glue.variables())
        eventually("the broker is ready", lambda: self.cluster.try_klamm("cluster", "health").returncode == 0)

    def create(self, topic, value_format, **settings):
        table = {"klamm_table_enable": "true", "klamm_table_flush_ms": 1000, "klamm_table_value_format": value_format}
        self.cluster.create(topic, **table, **settings)

    def produce(self, topic, values):
        records.produce(self.cluster, topic, range(len(values)), value=values.__getitem__)
        self._counts[topic] = self._counts.get(topic, 0) + len(values)

    def rows(self, topic, columns="COLUMNS(lambda name: name NOT SIMILAR TO 'kafka_.*|dt|hr')", errors=False):
        """Waits for the table, and returns these columns of its rows or errors."""
        self.cluster.wait_for_rows(topic, self._counts[topic])
        duck = self._world.duckdb(self.cluster, self._store, topic)
        return duck.ask(f"SELECT {columns} FROM {duck.define(*['--errors'] * errors)} ORDER BY kafka_offset")

    def shown(self, topic, *conditions):
        """Returns the values as a search decodes them, or their problems."""
        words = ["search", topic, "--http", self._http, "--decode", "--output", "json", *conditions]
        found = [json.loads(line) for line in self.cluster.klamm(*words).split("\n") if line]
        return [exact(one["decoded"]) if one["decoded"] else one["problem"] for one in found]

    def consume(self, topic, *options, **variables):
        """Runs `klamm consume`, which may fail."""
        return attempt(binary(), "consume", topic, "-b", self.cluster.addresses, "--exit-at-end", *options, **variables)

    def export(self, topic, condition):
        """Returns the body of an export over HTTP."""
        query = urllib.parse.urlencode({"filter": condition})
        with urllib.request.urlopen(f"http://{self._http}/v1/topics/{topic}/records?{query}") as answer:
            return answer.read()


def exact(text):
    """Parses JSON without rounding."""
    return json.loads(text, parse_float=Decimal)
