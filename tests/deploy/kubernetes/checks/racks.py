"""A broker has the zone of its node as its rack, or does not start."""

from cluster.storage import ZONE
from world import World, in_kubernetes

_SINGLE = {"replicas": 1, "replicationFactor": 1}


# As in Kubernetes 1.35.
@in_kubernetes(gates="PodTopologyLabelsAdmission=true")
def test_a_broker_takes_its_rack_from_its_pod(world: World):
    world.apply(rack={"source": "pod"})
    racks = {one["pod"]: one["rack"] for one in world.brokers()}
    assert racks == {pod: f"zone-{world.node_of(pod)[0]}" for pod in world.pod_ids()}


@in_kubernetes()
def test_a_broker_without_its_rack_does_not_start_until_an_upgrade_repairs_that(world: World):
    world.values |= _SINGLE
    assert world.try_apply(rack={"source": "pod"}).returncode == 0
    world.await_log("klamm-0", "broker.rack")
    world.eventually("the broker ends", lambda: ("klamm-0", "exits with 1") in world.history.events)

    # Without the jobs, which would wait for a cluster.
    assert world.try_apply("--no-hooks", rack={"label": "room", "spread": "preferred"}).returncode == 0
    world.await_log("klamm-0", "has no label room")
    assert ("klamm-0", "is ready") not in world.history.events

    world.apply(rack={"label": ZONE})
    assert [one["rack"] for one in world.brokers()] == [f"zone-{world.node_of('klamm-0')[0]}"]
