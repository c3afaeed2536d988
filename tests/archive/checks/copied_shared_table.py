"""A table that Spark has changed continues in a copy of its archive, with its deletions and its tags."""

from pyiceberg.catalog import load_catalog

from bed import java, lake
from harness import records
from harness.store import BUCKET
from runner.programs import eventually

PARTITIONS = 2
COUNT = 600
# Spark writes files of positions in format version 2, and deletion vectors in version 3.
FORMATS = {"positions": 2, "vectors": 3}


def test_deletes_and_tags_of_an_engine_outlast_a_recovery_from_a_copy(world):
    store = world.bucket()
    catalog = world.rest_catalog(store)
    old = world.cluster(store, **catalog.settings())
    spark = world.spark()
    remote = {"": "org.apache.iceberg.spark.SparkCatalog", "type": "rest", "uri": catalog.url, "cache-enabled": "false"}
    spark.configure("remote", remote | {"credential": java.CREDENTIAL} | java.file_io(store))
    for topic, version in FORMATS.items():
        old.create(topic, PARTITIONS, klamm_table_catalog="rest:lake", **lake.ICEBERG)
        records.produce(old, topic, range(COUNT), PARTITIONS)
        old.wait_until_caught_up(topic)
        properties = f"'write.delete.mode' = 'merge-on-read', 'format-version' = '{version}'"
        spark.rows(f"ALTER TABLE remote.lake.{topic} SET TBLPROPERTIES ({properties})")
        spark.rows(f"DELETE FROM remote.lake.{topic} WHERE kafka_offset % 10 = 0")
        table = tables(catalog, store).load_table(f"lake.{topic}")
        table.manage_snapshots().create_tag(table.current_snapshot().snapshot_id, "audit").commit()
        spark.rows(f"DELETE FROM remote.lake.{topic} WHERE kafka_offset % 10 = 1")
        wait_until_noted(catalog, store, topic)
    old.create("moving", PARTITIONS, klamm_table_catalog="rest:lake", **lake.ICEBERG)
    records.produce(old, "moving", range(COUNT), PARTITIONS)
    old.wait_until_caught_up("moving")
    old.kill()
    originals = copy_objects(store.client, "klamm/", "replica/")

    new = world.cluster(store, klamm_archive_url=f"s3://{BUCKET}/replica", **catalog.settings())
    warnings = new.recover()
    assert "it has the table of the archive from which this one was copied" in warnings, warnings

    # The warning offers two ways: another catalogue, or removing the entry.
    new.klamm("config", "unset", "topic", "moving", "klamm.table.catalog")
    new.klamm("table", "register", "moving")
    for topic in FORMATS:
        for name in (topic, f"{topic}_errors"):
            assert "/klamm/iceberg/" in tables(catalog, store).load_table(f"lake.{name}").metadata_location
            tables(catalog, store).drop_table(f"lake.{name}")
    for key in originals:
        store.client.delete_object(Bucket=BUCKET, Key=key)

    moved = lake.served(new, store).load_table("klamm.moving")
    lake.assert_same(lake.numbers(moved, PARTITIONS), range(COUNT), "pyiceberg")
    for topic in FORMATS:
        assert "it now uses this copy of the archive" in new.klamm("table", "register", topic)
        records.produce(new, topic, range(COUNT, COUNT + 100), PARTITIONS)
        new.wait_for_rows(topic, COUNT + 100)
        kept = [number for number in range(COUNT + 100) if number >= COUNT or number // PARTITIONS % 10 > 1]
        lake.assert_same(
            lake.numbers(tables(catalog, store).load_table(f"lake.{topic}"), PARTITIONS), kept, "pyiceberg"
        )
        assert spark.rows(f"SELECT count(*) FROM remote.lake.{topic}") == [(len(kept),)]
        assert spark.rows(f"SELECT count(*) FROM remote.lake.{topic} VERSION AS OF 'audit'") == [(COUNT * 9 // 10,)]
        spark.rows(f"DELETE FROM remote.lake.{topic} WHERE kafka_offset = 2")
        assert spark.rows(f"SELECT count(*) FROM remote.lake.{topic}") == [(len(kept) - PARTITIONS,)]
    return "Spark and pyiceberg find the same rows in the copy"


def tables(catalog, store):
    return load_catalog("remote", type="rest", uri=catalog.url, token=java.FIRST_TOKEN, **lake.access(store))


def wait_until_noted(catalog, store, topic):
    """Without its catalogue, a table continues from the last commit that the broker has seen there."""
    location = tables(catalog, store).load_table(f"lake.{topic}").metadata_location

    def is_noted():
        listed = store.client.list_objects_v2(Bucket=BUCKET, Prefix="klamm/schemas/iceberg/")["Contents"]
        notes = [found["Key"] for found in listed if found["Key"].endswith(".committed")]
        return location.encode() in [store.client.get_object(Bucket=BUCKET, Key=key)["Body"].read() for key in notes]

    eventually("the broker has noted the engine's commit", is_noted)


def copy_objects(client, source, target):
    """Returns the keys of the originals."""
    pages = client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=source)
    keys = [listed["Key"] for page in pages for listed in page["Contents"]]
    for key in keys:
        client.copy_object(Bucket=BUCKET, Key=target + key.removeprefix(source), CopySource=f"{BUCKET}/{key}")
    return keys
