"""Without configured credentials, a broker uses the role of its machine or container. Glue accepts its table."""

import json
import os
from unittest import mock

from harness import records
from harness.store import BUCKET


def test_a_broker_uses_the_role_of_its_machine_or_container(world):
    count = world.either(5000, 100_000)
    aws, roles = world.aws(), world.roles()
    archive(world, aws, "machine", count, roles.machine)
    cluster = archive(world, aws, "container", count, roles.container)
    requests = {whose: requests_as(aws, whose) for whose in ["machine", "container"]}
    columns = define(aws.client("glue"), cluster)
    return (
        f"{count} records archived as each, with {requests['machine']} and {requests['container']} requests that all "
        f"had the role's key and token; Glue has a table of {columns} columns"
    )


def archive(world, aws, whose, count, environment):
    """Starts a broker that archives with only these environment variables for AWS, and produces records."""
    plain = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    with mock.patch.dict(os.environ, plain | {"HOME": str(world.directory)} | environment, clear=True):
        cluster = world.cluster(aws, klamm_archive_url=f"s3://{BUCKET}/{whose}")
    cluster.create("orders", klamm_table_enable="true", klamm_table_flush_ms=1000)
    records.produce(cluster, "orders", range(count))
    cluster.wait_until_archived("orders", count)
    cluster.wait_for_rows("orders", count)
    return cluster


def requests_as(aws, whose):
    """Checks that all requests for an archive used this role, and returns their number."""
    requests = aws.requests(f"/{BUCKET}/{whose}/")
    for headers in requests:
        assert f"Credential={whose}/" in headers["authorization"], headers
        assert headers["x-amz-security-token"] == f"of-{whose}", headers
    assert requests
    return len(requests)


def define(glue, cluster):
    """Creates the table like `aws glue create-table`, compares it, and returns its number of columns."""
    definition = json.loads(cluster.klamm("table", "ddl", "orders", "--engine", "glue"))
    glue.create_database(DatabaseInput={"Name": "telemetry"})
    glue.create_table(DatabaseName="telemetry", **definition)
    table = definition["TableInput"]
    found = glue.get_table(DatabaseName="telemetry", Name=table["Name"])["Table"]
    assert {name: found.get(name) for name in table} == table, found
    return len(found["StorageDescriptor"]["Columns"] + found["PartitionKeys"])
