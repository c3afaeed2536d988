"""The methods with which each client manages subjects, versions, settings and modes."""

import itertools

from confluent_kafka.schema_registry import (
    ConfigCompatibilityLevel,
    Metadata,
    MetadataProperties,
    Schema,
    SchemaReference,
    SchemaRegistryError,
    ServerConfig,
)

from api import labelled, refusal
from serializers import FranzGo, KafkaJs, Node, python_client
from sites import Testbed

# Clients have to escape this name.
SUBJECT = "shop/events €"
FIRST = Schema(labelled("first"))
SECOND = Schema(labelled("second"), metadata=Metadata(None, MetadataProperties({"owner": "billing"}), None))
INCOMPATIBLE = Schema('"string"')


def test_franz_go():
    administer(FranzGo)


def test_node():
    administer(Node)


def test_kafkajs():
    administer(KafkaJs)


def administer(program):
    with Testbed() as bed:
        program(bed).administer(bed.site().endpoint())


class RotatingClient:
    """Sends each call to the next broker, which has to know the effects of all earlier calls."""

    def __init__(self, clients):
        self._clients = itertools.cycle(clients)

    def __getattr__(self, method):
        client = next(self._clients)
        client.clear_caches()
        return getattr(client, method)


def test_python():
    with Testbed() as bed:
        client = RotatingClient([bed.enter_context(python_client(endpoint)) for endpoint in bed.site().endpoints()])
        for check in [check_versions, check_compatibility, check_modes, check_deletions, check_contexts]:
            check(client)


def code(call, *arguments, **options):
    return refusal(call, *arguments, kind=SchemaRegistryError, **options).error_code


def check_versions(client):
    assert sorted(client.get_schema_types()) == ["AVRO", "JSON", "PROTOBUF"]
    assert client.get_subjects() == []
    assert client.get_associations_by_resource_name("events", "-", "topic", ["value"]) == []
    assert refusal(client.delete_associations, "events", kind=SchemaRegistryError).http_status_code == 404
    assert code(client.get_schema, 1) == 40403
    assert code(client.get_versions, SUBJECT) == 40401
    assert code(client.register_schema, SUBJECT, Schema('{"type": "nothing"}')) == 42201

    assert client.register_schema(SUBJECT, FIRST) == 1
    second = client.register_schema_full_response(SUBJECT, SECOND, normalize_schemas=True)
    assert [second.schema_id, second.version] == [2, 2]
    assert client.get_latest_version(SUBJECT).guid == second.guid
    assert client.get_schema_by_guid(second.guid).metadata.properties == SECOND.metadata.properties
    assert client.get_schema(1, SUBJECT).schema_str == FIRST.schema_str
    assert client.get_version(SUBJECT, 1).subject == SUBJECT
    assert client.get_latest_with_metadata(SUBJECT, {"owner": "billing"}).version == 2
    assert client.lookup_schema(SUBJECT, FIRST).version == 1
    assert client.get_versions(SUBJECT) == [1, 2]
    assert client.get_versions(SUBJECT, offset=1, limit=1) == [2]
    assert code(client.lookup_schema, SUBJECT, INCOMPATIBLE) == 40403
    assert code(client.get_version, SUBJECT, 3) == 40402
    assert code(client.get_version, SUBJECT, 0) == 42202

    assert client.register_schema("copy", FIRST) == 1
    assert client.get_subjects_by_schema_id(1) == ["copy", SUBJECT]
    assert {use.subject: use.version for use in client.get_schema_versions(1)} == {"copy": 1, SUBJECT: 1}
    assert client.get_subjects(subject_prefix="shop/events ") == [SUBJECT]
    assert client.get_subjects(limit=1) == ["copy"]


def check_compatibility(client):
    assert client.get_compatibility() == "BACKWARD"
    assert code(client.get_compatibility, SUBJECT) == 40408
    assert client.test_compatibility(SUBJECT, FIRST)
    assert client.test_compatibility("unknown", FIRST)
    assert not client.test_compatibility(SUBJECT, INCOMPATIBLE, version=1, verbose=True)
    assert not client.test_compatibility_all_versions(SUBJECT, INCOMPATIBLE)
    assert code(client.register_schema, SUBJECT, INCOMPATIBLE) == 40901
    assert code(client.set_compatibility, SUBJECT, "sideways") == 42203

    assert client.set_compatibility(SUBJECT, "none") == {"compatibility": "NONE"}
    assert client.test_compatibility_all_versions(SUBJECT, INCOMPATIBLE)
    assert client.delete_config(SUBJECT).compatibility_level == ConfigCompatibilityLevel.NONE
    assert code(client.get_config, SUBJECT) == 40408
    client.set_config(config=ServerConfig(compatibility=ConfigCompatibilityLevel.FULL, compatibility_group="major"))
    assert client.get_config().compatibility_group == "major"
    assert client.delete_config().compatibility_level == ConfigCompatibilityLevel.FULL
    assert client.get_compatibility() == "BACKWARD"


def check_modes(client):
    assert client.get_global_mode() == "READWRITE"
    assert code(client.get_mode, SUBJECT) == 40409
    assert code(client.update_mode, SUBJECT, "SILENT") == 42204
    assert client.update_mode(SUBJECT, "READONLY") == "READONLY"
    assert client.get_mode(SUBJECT) == "READONLY"
    assert code(client.register_schema, SUBJECT, Schema(labelled("third"))) == 42205
    assert client.delete_mode(SUBJECT) == "READONLY"
    assert code(client.update_global_mode, "IMPORT") == 42205
    assert client.update_global_mode("IMPORT", force=True) == "IMPORT"
    assert client.get_global_mode() == "IMPORT"
    assert client.update_global_mode("READWRITE") == "READWRITE"


def check_deletions(client):
    referrer = Schema('["null","Event"]', references=[SchemaReference("Event", SUBJECT, 2)])
    assert client.register_schema("referrer", referrer) == 3
    assert client.get_referenced_by(SUBJECT) == [3]
    assert code(client.delete_version, SUBJECT, 2) == 42206
    assert code(client.delete_subject, "referrer", permanent=True) == 40405
    assert client.delete_subject("referrer") == [1]
    assert "referrer" not in client.get_subjects()
    assert "referrer" in client.get_subjects(deleted=True)
    assert client.get_schema(3).references == referrer.references
    assert client.delete_subject("referrer", permanent=True) == [1]

    assert code(client.delete_version, SUBJECT, 2, permanent=True) == 40407
    assert client.delete_version(SUBJECT, 2) == 2
    assert client.get_latest_version(SUBJECT).version == 1
    assert client.get_versions(SUBJECT, deleted=True) == [1, 2]
    assert client.get_version(SUBJECT, 2, deleted=True).schema_id == 2
    assert client.lookup_schema(SUBJECT, SECOND, deleted=True).version == 2
    assert code(client.get_schema, 3) == 40403
    assert client.delete_version(SUBJECT, 2, permanent=True) == 2
    assert client.register_schema("text", INCOMPATIBLE) == 4


def check_contexts(client):
    assert client.register_schema(":.staging:text", INCOMPATIBLE) == 1
    assert client.get_schema(1, ":.staging:text").schema_str == INCOMPATIBLE.schema_str
    assert client.get_contexts() == [".", ".staging"]
    assert client.get_schema(1).schema_str == FIRST.schema_str
