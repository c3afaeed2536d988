"""Tables, searches and `klamm consume` do not take a record for one of another schema."""

import json

from confluent_kafka import Producer

from runner.programs import LIMIT_SECONDS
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
