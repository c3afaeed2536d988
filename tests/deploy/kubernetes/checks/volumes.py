"""Volumes outlive their release, and a cluster outlives its volumes."""

import json

import aws
import tools
from load import PARTITIONS, TOPIC, Load
from world import BOOTSTRAP, SIX_NODES, World, in_kubernetes


@in_kubernetes(helm=tools.HELM_3)
def test_a_reinstall_continues_with_the_volumes(world: World):
    # Of pods that all stop at once, the last ones wait in vain.
    world.apply(stopWaitSeconds=5)
    load = Load(world)
    load.start()
    load.stop()
    world.helm("uninstall", "klamm")
    world.eventually("the pods are gone", lambda: not world.names("pods"))
    left = world.kubectl(
        "get", "all,secrets,pvc,pdb,clusterroles", "--selector=app.kubernetes.io/instance=klamm", "-oname"
    )
    claims = [f"persistentvolumeclaim/data-klamm-{number}" for number in range(3)]
    assert left.split() == ["secret/klamm-auth", "secret/klamm-ca", *claims], left
    world.apply()
    result = load.verify()

    world.helm("uninstall", "klamm")
    world.kubectl("delete", "pvc,secrets", "--selector=app.kubernetes.io/instance=klamm")
    assert not world.names("persistentvolumeclaims") | world.names("secrets") | world.names("pods")
    return result


@in_kubernetes(nodes=SIX_NODES)
def test_empty_pods_found_no_second_cluster(world: World):
    world.apply(stopWaitSeconds=5)
    cluster = _cluster_id(world)
    world.helm("uninstall", "klamm")
    world.eventually("the pods are gone", lambda: not world.names("pods"))

    # The three old brokers cannot start, while three new ones do.
    with world.storage.unavailable():
        assert world.try_apply(replicas=6).returncode == 0
        for pod in ("klamm-3", "klamm-4", "klamm-5"):
            world.await_log(pod, "found 3 of the 6 brokers")
    world.await_health()
    assert (_cluster_id(world, "klamm-5"), len(world.brokers())) == (cluster, 6)


@in_kubernetes(needs=(tools.s3_server,))
def test_the_archive_restores_a_cluster_that_has_lost_all_volumes(world: World):
    world.apply(oneBrokerPerNode=False, **aws.start(world))
    load = Load(world, "--config=remote.storage.enable=true")
    load.start()
    load.stop()
    world.eventually("all records are archived", lambda: _is_archived(world))
    refused = world.try_apply(archive={})
    assert refused.returncode != 0 and "--reset-then-reuse-values" in refused.stderr, refused.stderr
    # The volume of the fourth pod has the cache of the archive when it is used again.
    for replicas in (4, 3, 4, 3):
        world.apply(replicas=replicas)

    world.lose_volumes("klamm-0", "klamm-1", "klamm-2")
    for pod in world.pod_ids():
        world.await_log(pod, "klamm recover")
    world.klamm("recover")
    world.await_health()
    return load.verify()


def _cluster_id(world: World, pod: str = "klamm-0") -> str:
    return json.loads(world.klamm("cluster", "status", "--output=json", pod=pod))["cluster"]


def _is_archived(world: World) -> bool:
    brokers = map(
        json.loads, world.klamm("tier", "status", TOPIC, "--output=json", f"--bootstrap={BOOTSTRAP}:9093").splitlines()
    )
    partitions = [partition for broker in brokers for partition in broker["partitions"]]
    return sum(bool(one["log"]) and one["log"]["end"] == one["log_end"] for one in partitions) == PARTITIONS
