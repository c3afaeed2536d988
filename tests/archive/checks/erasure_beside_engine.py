"""An erasure spares the files of an engine's open transaction, and finds a row whose key an engine has masked."""

import pyarrow
from confluent_kafka import TopicPartition
from pyiceberg.catalog import load_catalog

from bed import java, lake, release
from harness import records
from runner.programs import eventually

COUNT = 10
KEY = records.key(5)


def test_an_erasure_spares_open_transactions_and_finds_masked_rows(world):
    store = world.bucket()
    server = world.rest_catalog(store)
    cluster = world.cluster(store, klamm_archive_delete_delay_ms=1000, **server.settings())
    catalog = load_catalog("remote", type="rest", uri=server.url, token=java.FIRST_TOKEN, **lake.access(store))
    for topic in ["open", "masked"]:
        cluster.create(topic, klamm_table_catalog="rest:lake", **lake.ICEBERG)
        records.produce(cluster, topic, range(COUNT))
        cluster.wait_until_caught_up(topic)
    spares_open_transaction(cluster, store, catalog.load_table("lake.open"))
    finds_masked_row(cluster, catalog.load_table("lake.masked"))
    return "the transaction keeps its files, and the masked row is gone"


def rows_with(table, **columns):
    rows = [row | columns for row in table.scan().to_arrow().to_pylist()]
    return pyarrow.Table.from_pylist(rows, schema=table.schema().as_arrow())


def spares_open_transaction(cluster, store, table):
    """Spark commits the same manifest again after it has lost against the erasure's commits."""

    def files():
        return {*store.directory.rglob("*.parquet"), *store.directory.rglob("*-m0.avro")}

    before = files()
    table.transaction().append(rows_with(table, kafka_offset=-1))
    written = files() - before
    assert len(written) == 2, written
    done = cluster.try_klamm("erase", "open", "--key", KEY, "--yes")
    assert written <= files()
    assert done.returncode != 0 and "may belong to a running job" in done.stderr, done


def finds_masked_row(cluster, table):
    """Only an unused file still has the key, as after an erasure that has failed halfway."""
    table.overwrite(rows_with(table, kafka_key="masked"))
    admin = release.client(cluster)
    for deletion in admin.delete_records([TopicPartition("masked", 0, COUNT)]).values():
        deletion.result()

    def has_no_record():
        _header, found = cluster.klamm("erase", "masked", "--key", KEY, "--dry-run").splitlines()
        return found.split()[1] == "0"

    eventually("the record is gone", has_no_record)
    cluster.klamm("erase", "masked", "--key", KEY, "--yes")
    offsets = table.refresh().scan().to_arrow()["kafka_offset"].to_pylist()
    assert sorted(offsets) == [offset for offset in range(COUNT) if offset != 5]
