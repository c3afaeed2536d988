"""The size of a cluster changes while clients produce and consume."""

import tools
from cluster.storage import ZONE
from load import Load
from world import SIX_NODES, World, in_kubernetes

# Replicas move even if other programs have used up most of this machine's disk.
_ANY_DISK = {"klamm.balance.disk.percent": 100}


@in_kubernetes(nodes=SIX_NODES)
def test_a_cluster_is_created_scaled_upgraded_and_loses_a_volume(world: World):
    world.apply(settings=_ANY_DISK)
    _assert_brokers(world, 3)
    assert {one["rack"] for one in world.brokers()} == {"zone-a", "zone-b", "zone-c"}
    load = Load(world)
    load.start()
    pods, secrets = world.pod_ids(), [world.secret(name) for name in ("klamm-auth", "klamm-ca", "klamm-tls")]

    _grow(world, load)
    first = {one["broker"] for one in world.brokers()}
    world.apply(replicas=3)
    _assert_brokers(world, 3)
    load.await_progress()

    # The volumes of the removed brokers are still there.
    assert {"data-klamm-3", "data-klamm-4"} < world.names("persistentvolumeclaims")
    _grow(world, load)
    assert len({one["broker"] for one in world.brokers()} - first) == 2
    world.helm("rollback", "klamm", 1, "--wait")
    world.values["replicas"] = 3
    world.await_health()
    _assert_brokers(world, 3)
    assert world.pod_ids() == pods, "scaling has restarted a broker"

    since = len(world.history.events)
    world.apply(image=world.values["image"] | {"tag": "next"})
    steps = ["is deleted", "exits with 0", "starts", "is ready"]
    happened = world.history.of(*steps, since=since)
    assert happened == [(f"klamm-{number}", step) for number in (2, 1, 0) for step in steps], happened
    assert [world.secret(name) for name in ("klamm-auth", "klamm-ca", "klamm-tls")] == secrets
    load.await_progress()

    (lost,) = [one["broker"] for one in world.brokers() if one["pod"] == "klamm-1"]
    world.lose_volumes("klamm-1")
    world.await_pods()
    world.klamm("cluster", "remove", lost, "--dead", "--wait=4m")
    world.await_health()
    _assert_brokers(world, 3)
    load.stop()
    assert "failed liveness probe" not in world.kubectl("events")
    return load.verify()


@in_kubernetes(tools.OLDEST, tools.HELM_3, SIX_NODES)
def test_scaling_down_can_be_refused_interrupted_and_bypassed(world: World):
    world.apply(settings=_ANY_DISK)
    load = Load(world)
    load.start()
    _grow(world, load)
    pods, brokers = world.pod_ids(), {one["broker"] for one in world.brokers()}

    def assert_unchanged() -> None:
        assert {(one["broker"], one["duty"]) for one in world.brokers()} == {(one, "full") for one in brokers}

    # One of the two brokers could go.
    world.klamm("topic", "create", "wide", "--partitions=1", "--replication=4")
    refused = world.try_apply(replicas=3)
    assert refused.returncode != 0 and "would be left for the replicas of wide" in refused.stderr, refused.stderr
    assert_unchanged()
    world.klamm("topic", "delete", "wide")

    # The limit does not apply to small logs.
    world.klamm("topic", "create", "large", "--partitions=4")
    for partition in range(4):
        world.klamm("produce", "large", "--partition", partition, stdin=("x" * 500_000 + "\n") * 40)
    for broker in brokers:
        world.klamm("config", "set", "broker", broker, "klamm.move.bytes.per.second=100000")
    assert world.try_apply("--timeout=20s", replicas=3).returncode != 0
    world.eventually("two brokers drain", lambda: sum(one["duty"] == "drains" for one in world.brokers()) == 2)
    world.apply()
    for broker in brokers:
        world.klamm("config", "unset", "broker", broker, "klamm.move.bytes.per.second")
    assert_unchanged()
    assert world.pod_ids() == pods

    # Without a drain, one broker stops, and its volume stays.
    world.kubectl("scale", "statefulset", "klamm", "--replicas=4")
    world.await_pods()
    load.await_progress()
    world.apply()
    assert_unchanged()

    # Helm completes what kubectl has begun.
    world.kubectl("scale", "statefulset", "klamm", "--replicas=4")
    world.await_pods()
    world.apply(replicas=3)
    _assert_brokers(world, 3)
    load.stop()
    return load.verify()


def _grow(world: World, load: Load) -> None:
    world.apply(replicas=5)
    world.klamm("cluster", "balance", "--wait=4m")
    _assert_brokers(world, 5)
    load.await_progress()


def _assert_brokers(world: World, count: int) -> None:
    """Each pod has one broker, which holds replicas and has the zone of its node as its rack. There are no others."""
    brokers = world.brokers()
    assert sorted(one["pod"] for one in brokers) == [f"klamm-{number}" for number in range(count)], brokers
    has_topics = any(one["replicas"] for one in brokers)
    for one in brokers:
        node = world.api.call("GET", f"/api/v1/nodes/{world.node_of(one['pod'])}")
        assert (one["state"], one["duty"], one["rack"]) == ("ready", "full", node["metadata"]["labels"][ZONE]), one
        assert one["replicas"] or not has_topics, one
