"""The OpenAPI document is valid, and brokers respond to its examples for `/cluster` as it says."""

import json
import re
import urllib.error
import urllib.parse
import urllib.request

import jsonschema
import openapi_spec_validator

from runner.programs import ROOT, eventually


def test_the_document_is_valid_and_its_cluster_examples_work(world):
    cluster = world.cluster(world.no_store(), size=3, klamm_leader_restore_delay_ms=0)
    create = ["topic", "create", "orders", "--partitions", 3, "--replication", 3]
    eventually("there are three brokers", lambda: cluster.try_klamm(*create).returncode == 0)
    cluster.klamm("cluster", "health", "--wait", "60s")
    port = cluster.brokers[0].admin_port
    _, document = send(port, "GET", "/openapi.json")
    openapi_spec_validator.validate(document)
    codes = re.findall(r'\w+ = "(\w+)",', (ROOT / "cluster/operations/src/reason.rs").read_text())
    assert document["components"]["schemas"]["Reason"]["properties"]["code"]["enum"] == codes

    statuses = set(send_examples(port, document))
    # Unknown values are null, and there are reasons.
    cluster.brokers[2].kill()
    statuses |= set(send_examples(port, document))
    cluster.brokers[1].kill()
    eventually("there is no controller", lambda: send(port, "GET", "/cluster/health")[0] == 503)
    statuses |= set(send_examples(port, document))
    assert statuses == {200, 409, 503}, statuses
    return f"{len(list(examples(document)))} examples with three, two and one of three brokers"


def send_examples(port, document):
    """Sends all examples, checks the responses, and yields their status codes."""
    for method, path, body, operation in examples(document):
        status, content = send(port, method, path, body)
        response = operation["responses"].get(str(status))
        assert response, f"{method} {path}: {status} is not described: {content}"
        if "$ref" in response:
            response = document["components"]["responses"][response["$ref"].rsplit("/", 1)[1]]
        validate(document, content, response["content"]["application/json"]["schema"])
        yield status


def examples(document):
    for template, operations in document["paths"].items():
        if not template.startswith(("/cluster", "/health/settled")):
            continue
        for method, operation in operations.items():
            given = {"path": {}, "query": {}}
            for parameter in operation.get("parameters", []):
                if "example" in parameter:
                    given[parameter["in"]][parameter["name"]] = json.dumps(parameter["example"]).strip('"')
            path = template.format(**given["path"])
            content = operation.get("requestBody", {}).get("content", {}).get("application/json")
            for example in content["examples"].values() if content else []:
                validate(document, example["value"], content["schema"])
                yield method.upper(), path, example["value"], operation
            if not content:
                yield method.upper(), path, None, operation
            if given["query"]:
                yield method.upper(), f"{path}?{urllib.parse.urlencode(given['query'])}", None, operation


def validate(document, value, schema):
    jsonschema.validate(value, schema | {"components": document["components"]})


def send(port, method, path, body=None):
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)
