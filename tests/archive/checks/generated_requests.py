"""Schemathesis sends the examples and generated requests, valid and invalid, to every route in the OpenAPI document. No
request breaks the broker, and each response is as the document says."""

import collections
import json
import urllib.request

import confluent_kafka
import hypothesis
import jsonschema
import schemathesis
from schemathesis.specs.openapi import checks

from harness.process import free_port
from runner.programs import eventually

CHECKS = [
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
]
# The only broker can neither leave nor lose its majority.
NEVER_SUCCEED = {"removeBroker", "v1RemoveBroker", "forceElection", "v1ForceElection"}
# Each step needs what the earlier ones leave: generated changes may spoil anything.
STEPS = [
    ("examples", ["get", "put", "patch", "post"]),
    ("generated", ["get"]),
    ("examples", ["delete"]),
    ("generated", ["patch", "post", "put", "delete"]),
]


def test_every_route_responds_as_documented(world):
    console = f"127.0.0.1:{free_port()}"
    # Nobody listens there, and generated subscriptions can call nothing else.
    service = f"127.0.0.1:{free_port()}"
    cluster = world.cluster(
        world.shared_directory(),
        klamm_http_listeners=console,
        klamm_push_allow=service,
        authorizer_class_name="org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        super_users="User:ANONYMOUS",
        connection_failed_authentication_delay_ms=0,
        klamm_partitions_max=100,
        offsets_topic_num_partitions=1,
        transaction_state_log_num_partitions=1,
    )
    producer = fill(cluster)
    admin = f"127.0.0.1:{cluster.brokers[0].admin_port}"
    with urllib.request.urlopen(f"http://{console}/v1/openapi.json") as response:
        document = json.loads(response.read().decode().replace("https://billing.example.com", f"http://{service}"))
    restrict(document)
    add_source(world, cluster, document)
    operations = [one.ok() for one in schemathesis.openapi.from_dict(document).get_all_operations()]
    statuses = collections.defaultdict(list)
    for kind, methods in STEPS:
        for operation in [one for method in methods for one in operations if one.method == method]:
            url = f"http://{console if operation.path.startswith('/v1/') else admin}"
            if kind == "examples":
                strategies, count = operation.get_strategies_from_examples(), 1
            else:
                strategies = [operation.as_strategy(generation_mode=mode) for mode in schemathesis.GenerationMode]
                count = world.either(10, 200)
            statuses[operation.definition.raw["operationId"]] += try_out(operation, url, document, strategies, count)
    del producer

    never = {name for name, seen in statuses.items() if 200 not in seen}
    assert never <= NEVER_SUCCEED, f"no success was checked for {never - NEVER_SUCCEED}"
    cluster.klamm("topic", "list")
    assert "panicked" not in (cluster.brokers[0].directory / "log").read_text()
    return f"{sum(map(len, statuses.values()))} requests to {len(operations)} operations"


def fill(cluster):
    """Creates what the examples name. Returns the producer of an open transaction."""
    table = ["-c", "remote.storage.enable=true", "-c", "klamm.table.enable=true", "-c", "klamm.table.flush.ms=1000"]
    table += ["-c", "klamm.table.format=iceberg"]
    eventually("the topic", lambda: cluster.try_klamm("topic", "create", "orders", *table).returncode == 0)
    settings = {"bootstrap.servers": cluster.addresses, "transactional.id": "import", "transaction.timeout.ms": 900_000}
    producer = confluent_kafka.Producer(settings)
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("orders", '{"total": 1}', "4711", headers={"trace": b"\xff"})
    producer.commit_transaction()
    producer.begin_transaction()
    producer.produce("orders", '{"total": 2}')
    producer.flush()
    cluster.klamm("group", "reset", "billing", "--topic", "orders", "--to", "beginning", "--execute")
    cluster.wait_for_rows("orders", 1)
    return producer


def restrict(document):
    """Keeps generated requests from running forever, and replays from getting options that name other clusters."""
    search = document["paths"]["/v1/topics/{topic}/records"]["get"]
    search["parameters"] = [one for one in search["parameters"] if one["name"] != "follow"]
    document["components"]["schemas"]["ReplayRequest"]["additionalProperties"] = False


def add_source(world, cluster, document):
    """Starts a second cluster, and makes it the only one that mirrors and their logins can name."""
    source = world.cluster(world.shared_directory(), klamm_archive_url="none", klamm_http_listeners="")
    eventually("the topic", lambda: source.try_klamm("topic", "create", "legacy").returncode == 0)
    cluster.klamm("mirror", "create", "old", "--from", source.addresses, "--topics", "legacy")
    options = document["components"]["schemas"]["MirrorOptions"]
    access = options["properties"]["source"]["properties"]
    access["bootstrap"]["items"] = {"enum": [source.addresses]}
    del access["token_url"]
    options["example"] = {"name": "old", "source": {"bootstrap": [source.addresses]}, "topics": ["legacy"]}
    for path in document["paths"].values():
        if path.get("post", {}).get("operationId") == "verifyMirror":
            path["post"]["parameters"][0]["example"] = "legacy"


def try_out(operation, url, document, strategies, count):
    """Sends `count` requests of each strategy, and checks the responses. Returns their statuses."""
    statuses = []

    def send(case):
        response = case.call(base_url=url, timeout=60)
        case.validate_response(response, checks=CHECKS)
        if response.headers["content-type"] == ["application/x-ndjson"]:
            # Schemathesis does not look into these.
            line = operation.definition.raw["responses"]["200"]["content"]["application/x-ndjson"]["schema"]
            for text in response.content.splitlines():
                jsonschema.validate(json.loads(text), line | {"components": document["components"]})
        statuses.append(response.status_code)

    for strategy in strategies:
        settings = hypothesis.settings(
            max_examples=count,
            derandomize=True,
            database=None,
            deadline=None,
            phases=[hypothesis.Phase.generate],
            suppress_health_check=list(hypothesis.HealthCheck),
        )
        try:
            settings(hypothesis.given(strategy)(send))()
        except hypothesis.errors.Unsatisfiable, schemathesis.core.control.SkipTest:
            # An operation without parameters has no invalid requests.
            continue
    return statuses
