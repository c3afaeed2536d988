"""A broker has the zone of its node as its rack, or does not start. Its pod can always return there."""

from cluster.node import zone_of
from cluster.storage import ZONE
from world import World, in_kubernetes

_SINGLE = {"replicas": 1, "replicationFactor": 1}


# As in Kubernetes 1.35.
@in_kubernetes(gates="PodTopologyLabelsAdmission=true")
def test_a_broker_takes_its_rack_from_its_pod(world: World):
    world.apply(rack={"source": "pod"})
    racks = {one["pod"]: one["rack"] for one in world.brokers()}
    assert racks == {pod: zone_of(world.node_of(pod)) for pod in world.pod_ids()}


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
    assert [one["rack"] for one in world.brokers()] == [zone_of(world.node_of("klamm-0"))]


@in_kubernetes(nodes=("a1", "a2", "b1", "b2"))
def test_pods_wait_for_three_zones_and_then_always_return_to_theirs(world: World):
    def zones():
        pods = sorted(world.objects("pods").items())
        return [zone_of(pod["spec"]["nodeName"]) for _, pod in pods if "nodeName" in pod["spec"]]

    def restart(pod):
        before = {pod: world.pod_ids()[pod]}
        world.kubectl("delete", "pod", pod, "--grace-period=1", "--wait=false")
        world.await_replacements(before)
        world.await_pods()

    assert world.try_apply().returncode == 0
    world.eventually("a pod waits", lambda: "topology spread constraints" in world.kubectl("events"))
    world.add_nodes("c1", "c2")
    world.await_health()
    assert sorted(zones()) == ["zone-a", "zone-b", "zone-c"]
    world.apply(replicas=6)

    other_zone = [node for node in world.nodes if zone_of(node) == zones()[4]]
    world.cordon(*other_zone)
    restart("klamm-5")
    world.cordon(*other_zone, is_on=False)
    world.add_nodes("d1")
    restart("klamm-5")
    restart("klamm-0")
