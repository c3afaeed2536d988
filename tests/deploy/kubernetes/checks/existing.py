"""What users have already: manifests for Kafka's image, and releases of an earlier chart."""

from pathlib import Path

from cluster.image import REPOSITORY
from load import Load
from runner.programs import ROOT, attempt, binary, run
from world import CHART, World, in_kubernetes

_LAST_RELEASE = "3625c78e"


@in_kubernetes()
def test_a_stateful_set_for_kafka_works_with_the_image(world: World):
    bootstrap = "--bootstrap=kafka.default.svc.cluster.local:9092"

    def await_health():
        world.kubectl("--namespace=default", "rollout", "status", "statefulset/kafka")
        health = ["--namespace=default", "exec", "kafka-0", "--", "klamm", "cluster", "health"]
        world.eventually("the cluster is healthy", lambda: world.try_kubectl(*health).returncode == 0)

    world.kubectl("--namespace=default", "apply", "--filename", Path(__file__).with_name("kafka.yaml"))
    await_health()
    create = [binary(), "topic", "create", "t", "--replication=3", bootstrap]
    world.eventually("all three have joined", lambda: attempt(*create).returncode == 0)
    run(binary(), "produce", "t", bootstrap, stdin="1\n")
    world.kubectl("--namespace=default", "rollout", "restart", "statefulset/kafka")
    await_health()
    assert run(binary(), "consume", "t", "--exit-at-end", bootstrap) == "1\n"


@in_kubernetes()
def test_a_release_of_the_earlier_chart_is_upgraded(world: World):
    run("git", "archive", "--output", world.folder / "earlier.tar", _LAST_RELEASE, "deploy", cwd=ROOT)
    run("tar", "--extract", "--file=earlier.tar", cwd=world.folder)
    values = f"image.repository={REPOSITORY},replicas=4,oneBrokerPerNode=false"
    world.helm("install", "klamm", world.folder / "deploy/chart", "--wait", "--set", values)
    world.await_health()
    load = Load(world)
    load.start()
    world.helm("upgrade", "klamm", CHART, "--reset-then-reuse-values", "--wait", "--timeout=10m")
    world.await_health()
    # Its first three pods may share a zone.
    constraints = world.objects("pods")["klamm-0"]["spec"]["topologySpreadConstraints"]
    assert [constraint["whenUnsatisfiable"] for constraint in constraints] == ["ScheduleAnyway"]
    load.stop()
    return load.verify()
