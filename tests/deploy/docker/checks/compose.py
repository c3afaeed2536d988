"""Klamm's Compose files, and those in `compose/`, which have the shapes that are usual for Kafka's images."""

import functools
import json
import shutil
from pathlib import Path

from containers.engine import empty_engine
from runner.programs import ROOT, attempt, run

FILES = Path(__file__).parents[1] / "compose"
UP = ["up", "--detach", "--no-build", "--pull", "never"]
RECORDS = [str(number) for number in range(3_000)]
CURL_CANNOT_CONNECT = 7


def compose_with(engine, file):
    copy = shutil.copy(file, engine.folder())
    return functools.partial(engine.docker, "compose", "--project-name", "test", "--file", copy)


def check_keeps_records(file, *ports):
    """Through a kill, and through `down` and `up`."""
    bootstrap = ["--bootstrap", ",".join(f"127.0.0.1:{port}" for port in ports)]
    with empty_engine() as engine:
        compose = compose_with(engine, file)
        compose(*UP, "--wait")
        engine.klamm("topic", "create", "t", "--replication", len(ports), *bootstrap)
        engine.klamm("produce", "t", *bootstrap, stdin="\n".join(RECORDS))
        engine.docker("kill", compose("ps", "--quiet").split()[0])
        compose("down")
        compose(*UP, "--wait")
        assert engine.klamm("consume", "t", "--exit-at-end", *bootstrap).split() == RECORDS


def test_the_cluster_of_the_manual():
    check_keeps_records(ROOT / "docker/compose.yaml", 19092, 19093, 19094)


def test_the_schema_registry_takes_its_port_only_with_the_second_file():
    with empty_engine() as engine:
        curl = engine.host.in_network("curl", "--silent", "--fail-with-body", "--noproxy", "*")
        versions = "http://127.0.0.1:8081/subjects/t-value/versions"
        compose = compose_with(engine, ROOT / "docker/compose.yaml")
        compose(*UP, "--wait")
        assert attempt(*curl, versions).returncode == CURL_CANNOT_CONNECT
        compose("--file", shutil.copy(ROOT / "docker/compose.registry.yaml", engine.folder()), *UP, "--wait")
        registered = run(*curl, "--retry", 5, "--json", json.dumps({"schema": '"string"'}), versions)
        assert '"id":1' in registered, registered
        listing = ["schema", "list", "--registry", "http://broker-3:8081"]
        assert "t-value" in engine.docker("run", "--network=test_default", "klamm", *listing)


def test_one_broker_for_apache():
    check_keeps_records(FILES / "apache-one.yaml", 9092)


def test_three_brokers_for_apache():
    check_keeps_records(FILES / "apache-three.yaml", 9001, 9002, 9003)


def test_one_broker_for_confluent_with_zookeeper():
    check_keeps_records(FILES / "confluent-zookeeper.yaml", 29092)


def test_three_brokers_for_confluent():
    check_keeps_records(FILES / "confluent-three.yaml", 9001, 9002, 9003)


def test_one_broker_for_bitnami():
    check_keeps_records(FILES / "bitnami-one.yaml", 9001)


def test_three_brokers_for_bitnami():
    check_keeps_records(FILES / "bitnami-three.yaml", 9001, 9002, 9003)


def test_records_without_a_volume_outlive_a_container_and_do_not_hide_behind_a_later_volume():
    with empty_engine() as engine:
        file = engine.folder() / "compose.json"

        def up(*options, **changes):
            kafka = {"image": "klamm", "ports": ["9092:9092"], "environment": ["KAFKA_LOG_DIRS=/tmp/kafka-logs"]}
            file.write_text(json.dumps({"services": {"kafka": kafka | changes}, "volumes": {"records": {}}}))
            compose_with(engine, file)(*UP, *options)

        up("--wait")
        engine.klamm("produce", "t", stdin="1\n")
        up("--wait", "--force-recreate")
        assert engine.klamm("consume", "t", "--exit-at-end") == "1\n"
        up(volumes=["records:/tmp/kafka-logs"])
        assert engine.docker("wait", "test-kafka-1") == "1"
        assert "anonymous volume" in engine.log("test-kafka-1")


def test_separate_controllers_are_refused_with_the_remedy():
    with empty_engine() as engine:
        compose = compose_with(engine, FILES / "apache-separate.yaml")
        compose(*UP)
        for container in ["test-controller-1", "test-broker-1"]:
            assert engine.docker("wait", container) == "1"
            assert "process.roles=broker,controller" in engine.log(container)


def test_a_secured_cluster_restarts_without_its_initial_users():
    with empty_engine() as engine:
        folder = engine.folder() / "secured"
        engine.klamm("secure", "init", "--brokers", "kafka1,kafka2,kafka3", "--docker", "--dir", folder)
        compose = functools.partial(engine.docker, "compose", "--project-directory", folder)
        login = ["--client-config", "admin.librdkafka"]
        compose(*UP, "--wait")
        compose("run", "client", "topic", "create", "orders", *login)
        (folder / "initial-users").unlink()
        compose("restart")
        compose(*UP, "--wait")
        assert "orders" in compose("run", "client", "topic", "list", *login)
