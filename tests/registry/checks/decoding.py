"""Tables, searches and `klamm consume` do not take a record for one of another schema."""

import json

from confluent_kafka import Producer

from harness.duck import Duck
from harness.store import Directory
from runner.programs import LIMIT_SECONDS, eventually
from sites import Testbed


def register(site, subject, schema, language="AVRO"):
    """Returns the bytes with which records of the schema begin."""
    body = {"schema": json.dumps(schema), "schemaType": language}
    return site.endpoint().request("POST", f"/subjects/{subject}/versions", body)["id"].to_bytes(5)


def create_with_record(site, topic, value, key=None):
    site.klamm("topic", "create", topic, "--partitions", 1)
    producer = Producer(site.properties())
    producer.produce(topic, value, key)
    assert producer.flush(LIMIT_SECONDS) == 0


def test_a_json_string_is_not_read_as_avro():
    with Testbed() as bed:
        site = bed.site(1)
        # In Avro, the first quote stands for a length of 17 bytes.
        value = b'"sixteen letters!"'
        create_with_record(site, "notes", register(site, "notes-value", {"type": "string"}, "JSON") + value)
        assert json.loads(site.klamm("search", "notes", "--decode")) == "sixteen letters!"
        assert json.loads(site.klamm("consume", "notes", "--decode", "--exit-at-end")) == "sixteen letters!"


def test_a_key_that_may_be_an_integer_needs_a_subject_of_its_topic():
    with Testbed() as bed:
        site = bed.site(1)
        create_with_record(site, "notes", b"text", key=register(site, "users-key", "string") + b"\x04hi")

        def decoded_keys():
            commands = [["search"], ["consume", "--exit-at-end"]]
            outputs = [site.klamm(*command, "notes", "--decode", "--output", "json") for command in commands]
            return [json.loads(output).get("decoded_key") for output in outputs]

        assert decoded_keys() == [None, None]
        register(site, "shop.Name", "string")
        assert decoded_keys() == [None, None]
        register(site, "notes-key", "string")
        assert all("hi" in key for key in decoded_keys())


def test_a_table_waits_if_its_ids_may_be_from_another_registry():
    with Testbed() as bed:
        store = Directory(bed.directory)
        site = bed.site(1, store.settings())
        schema = {"type": "record", "name": "User", "fields": [{"name": "age", "type": "long"}]}
        value = (1).to_bytes(5) + b"\x02"
        for topic in ["orders", "users-replay"]:
            create_with_record(site, topic, value)
            site.klamm("table", "create", topic, "--config", "klamm.table.value.format=avro", "--flush", "1s")
        assert value.startswith(register(site, "users-value", schema))
        site.wait_for_rows("users-replay", 1)
        eventually("the table says why it waits", lambda: "subject users-value" in str(site.status("orders")))

        register(site, "orders-value", schema)
        site.wait_for_rows("orders", 1)
        assert Duck(site, store, "orders").rows("SELECT age FROM {table}") == [(1,)]


def test_a_table_does_not_guess_between_contexts():
    with Testbed() as bed:
        store = Directory(bed.directory)
        site = bed.site(1, store.settings())
        create_with_record(site, "orders", register(site, ":.prod:orders-value", "string") + b"\x02a")
        site.klamm("table", "create", "orders", "--flush", "1s")
        site.wait_for_rows("orders", 1)
        register(site, ":.dev:orders-value", "bytes")
        site.klamm("produce", "orders", "--schema", ":.prod:orders-value", stdin="b\n")
        eventually("the table says why it waits", lambda: "an alias" in str(site.status("orders")))

        site.endpoint().request("PUT", "/config/orders-value", {"alias": ":.prod:orders-value"})
        site.wait_for_rows("orders", 2)
        assert Duck(site, store, "orders").rows("SELECT value FROM {table} ORDER BY 1") == [("a",), ("b",)]


def test_a_copy_of_a_topic_does_not_get_a_schema_of_the_wrong_context():
    with Testbed() as bed:
        site = bed.site(1)
        register(site, "shop.Name", "bytes")
        create_with_record(site, "pay-replay", register(site, ":.eu:pay-value", "string") + b"\x02a")
        assert "an alias" in site.try_klamm("table", "create", "pay-replay").stderr
