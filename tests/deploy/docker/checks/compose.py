"""Klamm's Compose files, and those in `compose/`, which have the shapes that are usual for Kafka's images."""

import functools
import shutil
from pathlib import Path

from containers.engine import empty_engine
from runner.programs import ROOT

FILES = Path(__file__).parents[1] / "compose"
UP = ["up", "--detach", "--no-build", "--pull", "never"]
RECORDS = [str(number) for number in range(3_000)]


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
