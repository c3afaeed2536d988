"""Iceberg tables: their topics, and pyiceberg, which reads and changes them."""

from pyiceberg.catalog import load_catalog

from harness.store import ACCESS_KEY, SECRET_KEY
from runner.programs import eventually

ICEBERG = {"klamm_table_enable": "true", "klamm_table_format": "iceberg", "klamm_table_flush_ms": 1000}

# Merges begin after a few files, and replaced files are deleted soon.
SMALL_FILES = {"klamm_table_merge_bytes": 1 << 20}


def catalog_url(broker):
    return f"http://127.0.0.1:{broker.admin_port}/iceberg"


def served(cluster, store):
    """Returns the brokers' own catalogue."""
    return load_catalog("klamm", type="rest", uri=catalog_url(cluster.brokers[0]), **access(store))


def in_glue(glue, store):
    """Returns Glue as a catalogue."""
    keys = {"glue.access-key-id": ACCESS_KEY, "glue.secret-access-key": SECRET_KEY}
    place = {"glue.endpoint": glue.url, "glue.region": "us-east-1", "glue.max-retries": 1}
    return load_catalog("glue", type="glue", **place, **keys, **access(store))


def access(store):
    if not hasattr(store, "endpoint"):
        return {}
    keys = {"s3.access-key-id": ACCESS_KEY, "s3.secret-access-key": SECRET_KEY}
    return keys | {"s3.endpoint": f"http://{store.endpoint}", "s3.region": "us-east-1"}


def numbers(table, partitions, **scan):
    """Returns the numbers of the records that are rows of a table, in order, and repeated if their rows are."""
    rows = table.scan(selected_fields=("kafka_partition", "kafka_offset"), **scan).to_arrow().to_pydict()
    places = zip(rows["kafka_partition"], rows["kafka_offset"], strict=True)
    return sorted(offset * partitions + partition for partition, offset in places)


def assert_same(found, expected, reader):
    expected = list(expected)
    lacks, has_more = set(expected) - set(found), set(found) - set(expected)
    assert found == expected, (
        f"{reader} finds {len(found)} rows instead of {len(expected)}; "
        f"it lacks {sorted(lacks)[:10]}, and also has {sorted(has_more)[:10]}"
    )


def merges(cluster):
    """Returns the number of files that the running brokers have merged."""
    return sum(broker.metric("klamm_table_merged_files_total") for broker in cluster.brokers)


def wait_for_trouble(cluster, topic, text):
    """Waits until `klamm archive status` shows this text for a topic."""
    eventually(f"the status of {topic} says {text!r}", lambda: text in cluster.klamm("tier", "status", topic))
