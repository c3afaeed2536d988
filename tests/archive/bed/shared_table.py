"""An Iceberg table that brokers and three engines change, and a model of the rows that it should have."""

import dataclasses
import datetime
import hashlib
import json
import threading

import datafusion
from confluent_kafka import Producer
from pyiceberg.catalog import load_catalog
from pyiceberg_core.datafusion import IcebergDataFusionTable

from harness import records
from runner.programs import eventually

from . import java, lake

TOPIC = "orders"
PARTITIONS = 3
# The table's name in Spark and DuckDB.
NAME = f"remote.lake.{TOPIC}"
TODAY = datetime.datetime.now(datetime.UTC).date()
# DuckDB does not repeat a commit that has lost against another one, so the brokers have to pause between theirs.
BURST_PAUSE_SECONDS = 4


@dataclasses.dataclass(frozen=True)
class Row:
    tenant: str
    amount: int
    dt: datetime.date


def row_of(number, has_wild_clock):
    """Otherwise most records are from today or yesterday, and every fiftieth is a month late."""
    age = 30 if number % 50 == 7 else number // PARTITIONS % 10 // 9
    if has_wild_clock:
        age = 10 + number % 9000
    return Row(f"tenant-{number // PARTITIONS % 2}", number % 100, TODAY - datetime.timedelta(days=age))


def email(number):
    """It is short enough to be a whole bound in a manifest."""
    return f"{number:08}@p.test"


def key(number):
    return f"user{number:08}"


class SharedTable:
    def __init__(self, world, **settings):
        self.store = world.bucket()
        catalog = world.rest_catalog(self.store)
        self.cluster = world.cluster(self.store, size=3, **catalog.settings())
        self.cluster.create(TOPIC, PARTITIONS, retention_ms=-1, **settings)
        # The expected rows by their ids. Rows of records have ids below `self.settled`, and those of engines below 0.
        self.model = {}
        self.settled = 0
        # The rows as their records give them.
        self.original = {}
        self.erased = set()
        self._sent = 0
        self._sending = threading.Lock()
        self._is_stopped = threading.Event()
        self._thread = threading.Thread(target=self._send_bursts, daemon=True)
        connection = {"bootstrap.servers": self.cluster.addresses, "log_level": records.QUIET}
        self._producer = Producer(connection | {"enable.idempotence": True})
        self.send(600)
        self.cluster.klamm("table", "create", TOPIC, "--catalog", "rest:lake", "--flush", "1s")
        self._connect(world, catalog)

    def _connect(self, world, catalog):
        self.spark = world.spark()
        remote = {"": "org.apache.iceberg.spark.SparkCatalog", "type": "rest", "uri": catalog.url}
        remote |= {"cache-enabled": "false", "credential": java.CREDENTIAL}
        self.spark.configure("remote", remote | java.file_io(self.store))
        self.duckdb = world.duckdb(self.cluster, self.store, TOPIC)
        # With the cache, DuckDB 1.5.5 can take one deletion vector for another in the same file.
        self.duckdb.ask("SET enable_external_file_cache = false")
        login = f"TOKEN '{java.FIRST_TOKEN}', ACCESS_DELEGATION_MODE 'none'"
        self.duckdb.ask(f"ATTACH '' AS remote (TYPE iceberg, ENDPOINT '{catalog.url}', {login})")
        access = lake.access(self.store)
        self._catalog = load_catalog("remote", type="rest", uri=catalog.url, token=java.FIRST_TOKEN, **access)

    def __enter__(self):
        """Lets records arrive."""
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._is_stopped.set()
        self._thread.join()

    def _send_bursts(self):
        while not self._is_stopped.wait(BURST_PAUSE_SECONDS):
            self.send(PARTITIONS)

    def send(self, count, noise_bytes=1, has_wild_clock=False):
        with self._sending:
            for number in range(self._sent, self._sent + count):
                row = self.original[number] = row_of(number, has_wild_clock)
                noise = hashlib.shake_128(b"%d" % number).hexdigest(noise_bytes)
                value = {"id": number, "tenant": row.tenant, "amount": row.amount, "email": email(number)}
                value |= {"noise": noise, "spare": "x"}
                midnight = datetime.datetime.combine(row.dt, datetime.time(), datetime.UTC)
                place = {"partition": number % PARTITIONS, "timestamp": int(midnight.timestamp()) * 1000}
                self._producer.produce(TOPIC, json.dumps(value), key(number), **place)
            assert self._producer.flush(300) == 0
            self._sent += count

    def settle(self):
        """Waits until the records so far are rows, and adds them to the model."""
        sent = self._sent

        def has_rows():
            listed = self.pyiceberg().properties.get("klamm.listed", "").split(",")
            return len(listed) == PARTITIONS and all(int(it.split(":")[-1]) >= sent // PARTITIONS for it in listed)

        eventually(f"{sent} records are rows", has_rows, 300)
        self.model |= {number: self.original[number] for number in range(self.settled, sent)}
        self.settled = sent

    def pyiceberg(self):
        return self._catalog.load_table(f"lake.{TOPIC}")

    def compare(self, chance, engines):
        """Compares all rows, and those of filters by which engines skip files, with the model."""
        self.settle()
        number = chance.choice(list(self.model))
        day = chance.choice(sorted({row.dt for row in self.model.values()}))
        filters = {
            "amount >= 0": lambda _id, _row: True,
            f"dt = '{TODAY}' AND tenant = 'tenant-1'": lambda _id, row: row.dt == TODAY and row.tenant == "tenant-1",
            f"dt = '{day}'": lambda _id, row: row.dt == day,
            f"kafka_key = '{key(number)}'": lambda found, _row: found == number,
            "amount > 98": lambda _id, row: row.amount > 98,
        }
        for engine in engines:
            for condition, is_selected in filters.items():
                selected = [(it, *dataclasses.astuple(row)) for it, row in self.model.items() if is_selected(it, row)]
                found = self._query(engine, f"{condition} AND id < {self.settled}")
                lake.assert_same(as_texts(found), as_texts(selected), f"{engine} with {condition}")

    def _query(self, engine, condition):
        columns = ("id", "tenant", "amount", "dt")
        query = f"SELECT {', '.join(columns)} FROM {NAME} WHERE {condition}"
        if engine == "Spark":
            return self.spark.rows(query)
        if engine == "DuckDB":
            return self.duckdb.ask(query)
        table = self.pyiceberg()
        if engine == "pyiceberg":
            rows = table.scan(row_filter=condition, selected_fields=columns).to_arrow()
        else:
            context = datafusion.SessionContext()
            access = lake.access(self.store) | {"s3.path-style-access": "true", "s3.disable-ec2-metadata": "true"}
            context.register_table(TOPIC, IcebergDataFusionTable(table.name(), table.metadata_location, access))
            rows = context.sql(query.replace(NAME, TOPIC)).to_arrow_table()
        return [[row[name] for name in columns] for row in rows.to_pylist()]


def as_texts(rows):
    return sorted(" ".join(map(str, row)) for row in rows)
