"""The data that a release stores: written once by that release, and opened by every later one.

`tests/released/NAME.tar.xz` contains the log directories of a single broker (`one`), its archive, and the log
directories of a cluster with three brokers (`b1` to `b3`). Iceberg tables have absolute paths, so they belong to
another broker (`lake`), with the objects of its `bucket`. `NAME.json` contains what clients of that release found in
this data.
"""

import base64
import json
import tarfile
import urllib.request
import uuid

import fastavro
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    ShareConsumer,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

from harness import records
from harness.process import free_port
from harness.store import Directory
from runner.programs import ROOT, eventually

from . import registry, transactions
from .aws import KEYS
from .lake import ICEBERG

FOLDER = ROOT / "tests/released"
ONE = ["one"]
THREE = ["b1", "b2", "b3"]
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]

# The records and offsets are as old as the release, so nothing may expire, and compaction must not remove anything.
KEEP_ALL = {
    "log_retention_ms": -1,
    "offsets_retention_minutes": 2**31 - 1,
    "log_cleaner_enable": "false",
}

# Only brokers with permissions show them. The checks themselves may do everything.
WITH_PERMISSIONS = {
    "authorizer_class_name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super_users": "User:ANONYMOUS",
}
PASSWORD = "secret"
# The single broker encrypts its subscription with this secret, which only these tests use.
WITH_SECRET = {"klamm_cluster_secret": "59b48a03a0799a14956d3fdf9de88114201c7b19a14073aed4e1789d486b338f"}

ORDER = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "Note", "type": ["null", "string"]},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "tags", "type": {"type": "array", "items": "string"}},
    ],
}
READING = {"type": "object", "properties": {"id": {"type": "integer"}, "text": {"type": "string"}}}


def names():
    """Returns the names of all releases with stored data."""
    return sorted(path.name.removesuffix(".tar.xz") for path in FOLDER.glob("*.tar.xz"))


def expected(name):
    return json.loads((FOLDER / f"{name}.json").read_text())


def unpack(world, name):
    """Returns the folder with the data of a release."""
    folder = world.directory / name
    with tarfile.open(FOLDER / f"{name}.tar.xz") as archive:
        archive.extractall(folder, filter="data")
    return folder


def open_all(world, name):
    """Opens the data of a release with this build, and returns what clients find in it."""
    folder = unpack(world, name)
    store = Directory(folder)
    one = world.cluster(store, data=[folder / name for name in ONE], **KEEP_ALL, **WITH_PERMISSIONS, **WITH_SECRET)
    data = [folder / name for name in THREE]
    three = world.cluster(world.no_store(), size=3, data=data, **KEEP_ALL, **WITH_PERMISSIONS)
    found = {"one": survey(world, one, store), "three": survey(world, three)}
    for cluster, parts in [(one, found["one"]), (three, found["three"])]:
        if transactions.TOPIC in parts["topics"]:
            transactions.continue_after_open(cluster, read)
        # The brokers of all releases would otherwise run until the end, and slow each other down.
        cluster.kill()
    if (folder / "lake").exists():
        aws = world.aws()
        aws.upload(folder / "bucket")
        lake = world.cluster(
            aws, data=[folder / "lake"], own_settings=registry_port, **KEYS, **KEEP_ALL, **WITH_PERMISSIONS
        )
        found["lake"] = survey(world, lake, aws)
        records.produce(lake, "iceberg", range(10))
        lake.wait_until_caught_up("iceberg")
        assert rows(world.duckdb(lake, aws, "iceberg"))["rows"] == found["lake"]["rows"]["iceberg"]["rows"] + 10
        if "latest" in found["lake"]["topics"]:
            replace_current_rows(lake, world.duckdb(lake, aws, "latest"))
        lake.kill()
        aws.kill()
    return found


def write(world, name):
    """Creates the data of a release with its own binary."""
    store = world.shared_directory()
    schemas = world.registry()
    settings = {"offsets_topic_num_partitions": 50, "log_cleaner_backoff_ms": 200}
    # The single broker's metadata begins with a snapshot, and that of the three has every change.
    settings["klamm_metadata_snapshot_bytes"] = 4096
    one = world.cluster(store, klamm_schema_registry_url=schemas.url, **settings, **WITH_PERMISSIONS, **WITH_SECRET)
    fill(one)
    fill_typed_tables(one, schemas)
    fill_groups(one)
    fill_push(one)
    fill_mirror(one, world.cluster(world.no_store()))
    relay = {"klamm_relay_url": f"dir:{world.directory / 'relay'}", "own_settings": own_rack}
    three = world.cluster(world.no_store(), size=3, **relay, **WITH_PERMISSIONS)
    create = ["topic", "create", "three", "--partitions", 3, "--replication", 3]
    eventually("there are three brokers", lambda: three.try_klamm(*create).returncode == 0)
    three.klamm("config", "set", "topic", "three", "klamm.relay=all")
    records.produce(three, "three", range(3000), 3)
    fill_shortened(three)
    # A producer that is deleted could abort its transaction.
    _producers = [transactions.leave_one_open(cluster) for cluster in [one, three]]
    three.klamm("cluster", "drain", 3, "--new", "--reason", "old disk")
    found = {"one": survey(world, one, store), "three": survey(world, three)}
    aws = world.aws()
    glue = {
        "klamm_schema_glue_enable": "true",
        "klamm_catalog_glue_endpoint": aws.url,
        "klamm_catalog_region": "us-east-1",
    }
    lake = world.cluster(
        aws, offsets_topic_num_partitions=1, own_settings=registry_port, **glue, **KEYS, **WITH_PERMISSIONS
    )
    fill_lake(lake)
    fill_current(lake, world.duckdb(lake, aws, "latest"))
    fill_schemas(lake, aws.client("glue"))
    found["lake"] = survey(world, lake, aws)
    for cluster in [one, three, lake]:
        cluster.stop()
    aws.download(world.directory / "bucket")
    brokers = zip([*ONE, *THREE, "lake"], [*one.brokers, *three.brokers, *lake.brokers], strict=True)
    FOLDER.mkdir(exist_ok=True)
    with tarfile.open(FOLDER / f"{name}.tar.xz", "w:xz") as archive:
        for folder, broker in brokers:
            archive.add(broker.directory / "data", folder)
        archive.add(store.directory, "archive")
        archive.add(world.directory / "bucket", "bucket")
    (FOLDER / f"{name}.json").write_text(json.dumps(found, indent=1, sort_keys=True) + "\n")


def own_rack(broker):
    return {"broker.rack": broker.directory.name}


def registry_port(_broker):
    return {"klamm.registry.listeners": f"127.0.0.1:{free_port()}"}


def ask_registry(cluster, path, body=None, method=None):
    url = f"http://{cluster.brokers[0].settings['klamm.registry.listeners']}/{path}"
    content = body and json.dumps(body).encode()
    request = urllib.request.Request(url, content, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


def fill(cluster):
    """Creates topics with every codec, a compacted topic, an archived topic with a table, a deleted topic, a group,
    changed settings, and a user with permissions."""
    for codec in CODECS:
        cluster.klamm("topic", "create", f"codec-{codec}", "--partitions", 2)
        records.produce(cluster, f"codec-{codec}", range(500), 2, **{"compression.type": codec})
    cluster.klamm("config", "set", "topic", "codec-gzip", "retention.ms=864000000000")
    compacted = ["cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "segment.bytes=1048576"]
    cluster.klamm("topic", "create", "compacted", *(word for setting in compacted for word in ["-c", setting]))
    # These records have a thousand keys. The active segment is not compacted.
    records.produce(cluster, "compacted", range(40_000))
    eventually("the topic is compacted", lambda: len(read(cluster, "compacted", 0)) < 40_000)
    table = {"klamm_table_enable": "true", "klamm_table_flush_ms": 1000}
    cluster.create("archived", segment_bytes=1 << 20, local_retention_bytes=1 << 20, **table)
    records.produce(cluster, "archived", range(2000))
    cluster.wait_until_caught_up("archived")
    cluster.klamm("topic", "create", "gone")
    cluster.klamm("topic", "delete", "gone")
    password = cluster.brokers[0].directory / "password"
    password.write_text(PASSWORD)
    cluster.klamm("user", "set", "alice", "--password-file", password)
    cluster.klamm("acl", "add", "--user", "alice", "--cluster", "--allow", "describe")
    cluster.klamm(
        "acl", "add", "--user", "*", "--topic", "codec-", "--prefix", "--deny", "delete", "--host", "10.0.0.0/8"
    )
    offsets = [TopicPartition("codec-none", 0, 249), TopicPartition("codec-none", 1, 250)]
    # The client must not be deleted before it has received the response.
    admin = client(cluster)
    admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions("readers", offsets)])["readers"].result()


def fill_shortened(cluster):
    """Deletes the first records of a topic, in the middle of a segment."""
    cluster.klamm("topic", "create", "shortened", "--partitions", 1, "--replication", 3)
    records.produce(cluster, "shortened", range(100))
    admin = client(cluster)
    for deletion in admin.delete_records([TopicPartition("shortened", 0, 40)]).values():
        deletion.result()


def fill_groups(cluster):
    """Creates a consumer group and a share group that have read a part of a topic."""
    cluster.klamm("topic", "create", "jobs")
    connection = {"bootstrap.servers": cluster.addresses, "log_level": records.QUIET}
    with ShareConsumer({**connection, "group.id": "workers"}) as worker:
        worker.subscribe(["jobs"])

        def work():
            records.produce(cluster, "jobs", range(10))
            return len(worker.poll(1)) > 0

        eventually("the share group has records", work)
        worker.commit_sync()
    reader = Consumer(
        {**connection, "group.id": "modern", "group.protocol": "consumer", "auto.offset.reset": "earliest"}
    )
    reader.subscribe(["jobs"])
    reader.commit(reader.poll(60), asynchronous=False)
    reader.close()
    records.produce(cluster, "jobs", range(5))


def fill_push(cluster):
    """Creates a paused subscription. Its topic is empty, so nothing is ever called."""
    cluster.klamm("topic", "create", "pushed")
    options = [
        "--to",
        "https://example.invalid/hook?code=example",
        "--order",
        "partition",
        "--batch",
        7,
        "--dead-letters",
        "jobs",
    ]
    options += ["--retry-pauses", "2s,1m", "--header", "X-Api-Key: example"]
    cluster.klamm("push", "create", "hook", "--topic", "pushed", *options)
    cluster.klamm("push", "pause", "hook")


def fill_mirror(cluster, source):
    """Creates a mirror with a group, a mirror topic and a promoted one. It is paused, so its source is never asked."""
    for topic in ["mirrored", "promoted"]:
        source.klamm("topic", "create", topic)
        records.produce(source, topic, range(100))
    admin = client(source)
    offsets = ConsumerGroupTopicPartitions("at-source", [TopicPartition("mirrored", 0, 7)])
    admin.alter_consumer_group_offsets([offsets])["at-source"].result()
    cluster.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", "mirrored|promoted")
    promote = ["mirror", "promote", "old", "promoted", "--quiet", "0s"]
    eventually("the topic is promoted", lambda: cluster.try_klamm(*promote).returncode == 0)
    records.produce(cluster, "promoted", range(100, 110))
    cluster.klamm("mirror", "pause", "old")


def fill_lake(cluster):
    """Creates a compacted topic with an Iceberg table, whose records are only in the archive, and erases a key."""
    table = ICEBERG | {"klamm_table_partition_by": "bucket(2, kafka_key)"}
    cluster.create("iceberg", cleanup_policy="compact", min_cleanable_dirty_ratio=0.01, **table)
    records.produce(cluster, "iceberg", range(3000))
    cluster.wait_until_caught_up("iceberg")
    cluster.klamm("erase", "iceberg", "--key", records.key(5), "--yes")
    eventually("the archive is compacted", lambda: len(read(cluster, "iceberg", 0)) == 999)


def fill_current(cluster, duckdb):
    """Creates a current table with a thousand keys, and replaces some of its rows."""
    cluster.create("latest", klamm_table_current_enable="true", **ICEBERG)
    records.produce(cluster, "latest", range(1000))
    eventually("the current table is filled", lambda: "latest: 1000 rows" in cluster.klamm("tier", "status", "latest"))
    replace_current_rows(cluster, duckdb)


def replace_current_rows(cluster, duckdb):
    expected = [offset + 100 for offset in current_offsets(duckdb)]
    records.produce(cluster, "latest", range(expected[-100], expected[-1] + 1))
    eventually("the current table has the new rows", lambda: current_offsets(duckdb) == expected)


def current_offsets(duckdb):
    table = duckdb.define("--current")
    return [offset for (offset,) in duckdb.ask(f"SELECT kafka_offset FROM {table} ORDER BY kafka_offset")]


def fill_schemas(cluster, glue):
    """Registers schemas in each language, and deletes one. Creates a table with schemas from the broker and from Glue,
    whose topic validates further records."""

    def register(subject, language, text):
        return ask_registry(cluster, f"subjects/{subject}/versions", {"schemaType": language, "schema": text})["id"]

    number = register("typed-value", "AVRO", json.dumps(ORDER))
    register("readings-value", "JSON", json.dumps(READING))
    register(":.eu:visits-value", "PROTOBUF", 'syntax = "proto3"; message Visit { int64 id = 1; }')
    register("gone-value", "AVRO", '"string"')
    ask_registry(cluster, "subjects/gone-value", method="DELETE")
    ask_registry(cluster, "subjects/gone-value?permanent=true", method="DELETE")

    glue.create_registry(RegistryName="shop")
    definition = {"DataFormat": "AVRO", "Compatibility": "NONE", "SchemaDefinition": json.dumps(ORDER)}
    version = glue.create_schema(RegistryId={"RegistryName": "shop"}, SchemaName="typed", **definition)
    order = registry.avro(ORDER, {"id": 1, "Note": None, "at": 1, "tags": ["a"]})
    values = [registry.frame(number, order), b"\x03\x00" + uuid.UUID(version["SchemaVersionId"]).bytes + order]
    cluster.create("typed", klamm_table_value_format="avro", **ICEBERG)
    records.produce(cluster, "typed", range(len(values)), value=values.__getitem__)
    cluster.wait_until_caught_up("typed")
    cluster.klamm("config", "set", "topic", "typed", "confluent.value.schema.validation=true")


def fill_typed_tables(cluster, schemas):
    """Creates a table with an Avro schema from the registry, and one with a JSON schema in its settings."""
    table = {"klamm_table_enable": "true", "klamm_table_flush_ms": 1000}
    schemas.schemas[1] = json.dumps(ORDER)
    schema = fastavro.parse_schema(ORDER)

    def order(number):
        fields = {"id": number, "Note": "odd" if number % 2 else None, "at": number, "tags": ["a"] * (number % 3)}
        return registry.frame(1, registry.avro(schema, fields))

    cluster.create("avro", klamm_table_value_format="avro", **table)
    records.produce(cluster, "avro", range(300), value=order)
    with_schema = {"klamm_table_value_format": "json-schema", "klamm_table_value_schema": json.dumps(READING)}
    cluster.create("json", **with_schema, **table)
    records.produce(cluster, "json", range(300))
    for topic in ["avro", "json"]:
        cluster.wait_until_caught_up(topic)


def survey(world, cluster, store=None):
    """Returns everything that clients can see: topics with their settings and records, groups with their offsets, rows
    of tables, permissions, duties of brokers, and users who can log in."""
    admin = client(cluster)
    eventually("all partitions have a leader", lambda: has_all_leaders(admin))
    topics = [name for name in admin.list_topics(timeout=30).topics if not name.startswith("__")]
    described = admin.describe_topics(TopicCollection(topics))
    found = {"topics": {}, "groups": {}, "rows": {}, "identities": {}}
    if "_schemas" in topics:
        # A broker may add records of its own to this topic.
        topics.remove("_schemas")
        found["schemas"] = {
            f"{schema['subject']} {schema['version']}": [schema["id"], schema["guid"], schema["schema"]]
            for schema in ask_registry(cluster, "schemas?subjectPrefix=:*:")
        }
    for name in sorted(topics):
        topic = described[name].result()
        settings = explicit_settings(admin, name)
        partitions = [partition_contents(cluster, name, partition.id) for partition in topic.partitions]
        found["topics"][name] = {"id": str(topic.topic_id), "settings": settings, "partitions": partitions}
        (all_settings,) = admin.describe_configs([ConfigResource("topic", name)]).values()
        if identity := all_settings.result().get("klamm.topic.identity"):
            found["identities"][name] = identity.value
        if settings.get("klamm.table.enable") == "true":
            duckdb = world.duckdb(cluster, store, name)
            is_typed = settings.get("klamm.table.value.format") in ["avro", "json-schema"]
            found["rows"][name] = typed_rows(duckdb) if is_typed else rows(duckdb)
        if settings.get("klamm.table.current.enable") == "true":
            offsets = current_offsets(world.duckdb(cluster, store, name))
            found["rows"][f"{name} (current)"] = {"rows": len(offsets), "sha256": records.digest(map(str, offsets))}
        if name == transactions.TOPIC:
            found["uncommitted"] = {name: partition_contents(cluster, name, 0, **transactions.UNCOMMITTED)}
    for group in admin.list_consumer_groups().result().valid:
        offsets = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group.group_id)])
        offsets = offsets[group.group_id].result().topic_partitions
        found["groups"][group.group_id] = {f"{one.topic}-{one.partition}": one.offset for one in offsets}
    # The lag of the classic group that uses transactions depends on whether the open one has timed out.
    modern = [group for group in listed(cluster, "group") if group["type"] != "classic"]
    found["lags"] = {group["group"]: [group["type"], group["lag"]] for group in modern}
    found["pushes"] = {one["name"]: [one["state"], one["user"], one["options"]] for one in listed(cluster, "push")}
    found["push_credentials"] = {push["name"]: push["credentials"] for push in listed(cluster, "push")}
    found["mirrors"] = {
        f"{mirror['name']} {topic['name']}": [
            topic["state"],
            topic["fence"],
            topic["partitions"][0]["promoted_at"],
            len(mirror["groups"]),
        ]
        for mirror in listed(cluster, "mirror")
        for topic in mirror["topics"]
    }
    found["acls"] = {" ".join(acl.values()): "exists" for acl in listed(cluster, "acl")}
    brokers = json.loads(cluster.klamm("cluster", "status", "--output", "json"))["brokers"]
    found["duties"] = {str(one["broker"]): [one["duty"], one["duty_reason"]] for one in brokers}
    found["users"] = {
        f"{user['user']} {user['mechanism']}": {
            "iterations": user["iterations"],
            "login": log_in(cluster, user["user"]),
        }
        for user in listed(cluster, "user")
    }
    return found


def has_all_leaders(admin: AdminClient) -> bool:
    topics = admin.list_topics(timeout=30).topics.values()
    return all(partition.leader >= 0 for topic in topics for partition in topic.partitions.values())


def listed(cluster, what):
    return [json.loads(line) for line in cluster.klamm(what, "list", "--output", "json").splitlines()]


def log_in(cluster, user):
    """Returns the status of a request to the admin port that this user may send."""
    login = base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
    url = f"http://127.0.0.1:{cluster.brokers[0].admin_port}/replays"
    request = urllib.request.Request(url, headers={"Authorization": f"Basic {login}"})
    with urllib.request.urlopen(request, timeout=30) as response:
        return response.status


def client(cluster):
    return AdminClient({"bootstrap.servers": cluster.addresses, "log_level": records.QUIET})


def explicit_settings(admin, topic):
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    settings = admin.describe_configs([resource])[resource].result().values()
    of_topic = ConfigSource.DYNAMIC_TOPIC_CONFIG.value
    return {setting.name: setting.value for setting in settings if setting.source == of_topic}


def partition_contents(cluster, topic, partition, **settings):
    messages = read(cluster, topic, partition, **settings)
    lines = (f"{m.offset()} {m.timestamp()} {m.headers()} {m.key()} {m.value()}" for m in messages)
    return {"records": len(messages), "sha256": records.digest(lines)}


def read(cluster, topic, partition, **settings):
    """Reads all records of a partition. In a compacted topic, their offsets have gaps."""
    with_end = {"enable.partition.eof": True, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    # The consumer reports the end only after a fetch that has waited in vain.
    consumer = records.reader(cluster, topic, [partition], **with_end, **{"fetch.wait.max.ms": 10}, **settings)
    _, end = eventually("the leader tells the offsets", lambda: bounds(consumer, topic, partition))
    messages = []
    while end > 0:
        message = consumer.poll(60)
        assert message, f"{topic}-{partition} ends after {len(messages)} records, before {end}"
        if message.error():
            break
        messages.append(message)
    consumer.close()
    return messages


def bounds(consumer, topic, partition):
    """Returns `None` while the leadership returns to the preferred broker. librdkafka does not retry this request."""
    try:
        return consumer.get_watermark_offsets(TopicPartition(topic, partition), timeout=60)
    except KafkaException as error:
        if error.args[0].code() != KafkaError.NOT_LEADER_FOR_PARTITION:
            raise
        return None


def rows(duckdb):
    columns = "kafka_partition, kafka_offset, kafka_timestamp, kafka_key, value"
    found = duckdb.rows(f"SELECT {columns} FROM {{table}} ORDER BY kafka_partition, kafka_offset")
    return {"rows": len(found), "sha256": records.digest(map(str, found))}


def typed_rows(duckdb):
    columns = {name: kind for name, kind, *_ in duckdb.rows("DESCRIBE {table}")}
    found = duckdb.rows("SELECT COLUMNS(*)::VARCHAR FROM {table} ORDER BY kafka_partition, kafka_offset")
    return {"columns": columns, "rows": len(found), "sha256": records.digest(map(str, found))}
