"""Brokers keep tables of both formats in Glue while responses are lost and another engine deletes rows. A failure stops
only its table, loses nothing, and is in the status with its remedy."""

import contextlib
import datetime
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

from pyiceberg.exceptions import CommitFailedException, CommitStateUnknownException

from bed import lake
from harness import records
from runner.programs import eventually

PARTITIONS = 3
IN_GLUE = lake.ICEBERG | {"klamm_table_catalog": "glue:lake"}


def test_tables_in_glue_lose_nothing_when_requests_fail(world):
    store, glue = world.bucket(), world.glue()
    glue.client.create_database(DatabaseInput={"Name": "lake"})
    cluster = world.cluster(store, size=3, **glue.settings())
    catalog = lake.in_glue(glue, store)

    def has(table, numbers, topic=None, partitions=1):
        cluster.wait_for_rows(topic or table.split(".")[1], max(numbers) + 1)
        lake.assert_same(lake.numbers(catalog.load_table(table), partitions), numbers, table)

    beside_another_writer(cluster, glue, catalog, has)
    folders(cluster, glue, has)
    failures(cluster, glue, has)
    return f"{glue.conflicts} commits met a newer version, and {glue.losses} responses were lost"


def beside_another_writer(cluster, glue, catalog, has):
    cluster.create("orders", PARTITIONS, **IN_GLUE, **lake.SMALL_FILES)
    records.produce(cluster, "orders", range(300), PARTITIONS)
    has("lake.orders", range(300), partitions=PARTITIONS)
    assert glue.table("lake", "orders")["Parameters"]["table_type"] == "ICEBERG"
    with ThreadPoolExecutor() as pool:
        producing = pool.submit(records.produce, cluster, "orders", records.paced(range(300, 12_000), 800), PARTITIONS)
        eventually("pyiceberg deletes rows", lambda: is_committed(catalog, lambda it: it.delete("kafka_offset < 10")))
        expire = lambda it: it.maintenance.expire_snapshots().older_than(datetime.datetime.now(datetime.UTC)).commit()  # noqa: E731
        eventually("pyiceberg expires snapshots", lambda: is_committed(catalog, expire))
        glue.lost_share = 0.3
        producing.result()
    numbers = itertools.count(12_000)

    def has_lost_a_response():
        """On a busy machine, all records can be in the table before the losses begin."""
        records.produce(cluster, "orders", [next(numbers)], PARTITIONS)
        return glue.losses

    eventually("a response is lost", has_lost_a_response)
    has("lake.orders", range(30, next(numbers)), partitions=PARTITIONS)
    glue.lost_share = 0
    assert "lake" in cluster.klamm("table", "ddl", "orders", "--engine", "athena")


def is_committed(catalog, change):
    with contextlib.suppress(CommitFailedException, CommitStateUnknownException):
        change(catalog.load_table("lake.orders"))
        return True
    return False


def folders(cluster, glue, has):
    def schema(**properties):
        return json.dumps({"type": "object", "properties": {name: {"type": it} for name, it in properties.items()}})

    def columns():
        table = glue.table("lake", "clicks")
        return table and [column["Name"] for column in table["StorageDescriptor"]["Columns"]]

    typed = {"klamm_table_value_format": "json-schema", "klamm_table_value_schema": schema(id="integer")}
    cluster.create("clicks", **IN_GLUE | {"klamm_table_format": "files"}, **typed)
    records.produce(cluster, "clicks", range(10))
    eventually("Glue has the table", lambda: "id" in (columns() or []))
    wider = schema(id="integer", text="string")
    cluster.klamm("config", "set", "topic", "clicks", f"klamm.table.value.schema={wider}")
    records.produce(cluster, "clicks", range(10, 20))
    eventually("Glue has the new column", lambda: "text" in columns())
    cluster.klamm("config", "set", "topic", "clicks", "klamm.table.format=iceberg")
    records.produce(cluster, "clicks", range(20, 30))
    has("lake.clicks", range(30))


def failures(cluster, glue, has):
    def stops(topic, remedy, numbers=range(10)):
        records.produce(cluster, topic, numbers)
        lake.wait_for_trouble(cluster, topic, remedy)

    glue.client.create_table(DatabaseName="lake", TableInput={"Name": "taken"})
    cluster.create("taken", **IN_GLUE)
    cluster.create("homeless", **IN_GLUE | {"klamm_table_catalog": "glue:later"})
    stops("taken", "rename or drop it")
    stops("homeless", "create the database later")
    records.produce(cluster, "clicks", range(30, 40))
    has("lake.clicks", range(40))
    assert "metadata_location" not in glue.table("lake", "taken").get("Parameters", {})
    glue.client.delete_table(DatabaseName="lake", Name="taken")
    glue.client.create_database(DatabaseInput={"Name": "later"})
    has("lake.taken", range(10))
    has("later.homeless", range(10))

    glue.denied = {"UpdateTable"}
    stops("taken", "glue:UpdateTable", range(10, 20))
    glue.denied = set()
    glue.client.delete_table(DatabaseName="lake", Name="clicks")
    stops("clicks", "klamm table register", range(40, 50))
    cluster.klamm("table", "register", "clicks")
    has("lake.taken", range(20))
    has("lake.clicks", range(50))

    # A new topic does not get the table of the deleted one with its name.
    cluster.klamm("topic", "delete", "taken")
    cluster.create("taken", **IN_GLUE)
    records.produce(cluster, "taken", range(5))
    cluster.wait_for_rows("taken", 5)
    names = [table["Name"] for table in glue.client.get_tables(DatabaseName="lake")["TableList"]]
    (new,) = [name for name in names if name.startswith("taken_") and "errors" not in name]
    has(f"lake.{new}", range(5), topic="taken")
