"""Upgrades and drains of nodes never take a second broker away."""

from load import Load
from runner.programs import attempt
from world import World, in_kubernetes


@in_kubernetes()
def test_a_broker_stops_only_when_the_others_can_do_without_it(world: World):
    world.apply()
    load = Load(world)
    load.start()
    world.klamm("topic", "create", "lone", "--partitions=3", "--replication=1")

    # Its volume ties the pod to a zone, which has no other node to offer.
    node = world.node_of("klamm-2")
    world.kubectl("drain", node, "--delete-emptydir-data", "--timeout=4m")
    load.await_progress()
    pods = world.pod_ids()

    other = world.node_of("klamm-1")
    refused = world.try_kubectl("drain", other, "--delete-emptydir-data", "--timeout=10s")
    assert refused.returncode != 0 and "disruption budget" in refused.stderr, refused.stderr
    world.cordon(other, is_on=False)

    refused = world.try_apply(settings={"log.retention.hours": 72})
    assert refused.returncode != 0 and "has been away" in refused.stderr, refused.stderr
    assert world.objects("statefulsets", "apis/apps/v1")["klamm"]["metadata"]["generation"] == 1

    # No budget applies to a deletion, but the hook does.
    since = len(world.history.events)
    world.kubectl("delete", "pod", "klamm-1", "--wait=false")
    world.eventually("the hook runs", lambda: attempt("pgrep", "--full", "health --before-stop").stdout)
    load.await_progress()
    world.cordon(node, is_on=False)
    world.await_replacements({"klamm-1": pods["klamm-1"]})
    events = world.history.events[since:]
    assert events.index(("klamm-2", "is ready")) < events.index(("klamm-1", "exits with 0")), events
    world.await_health()
    load.stop()
    return load.verify()


@in_kubernetes()
def test_pods_that_are_deleted_at_once_stop_one_after_the_other(world: World):
    world.apply()
    load = Load(world)
    load.start()
    pods, since = world.pod_ids(), len(world.history.events)
    world.kubectl("delete", "pod", *pods, "--wait=false")
    world.await_replacements(pods)
    world.await_health()
    happened = world.history.of("exits", "is ready", since=since)
    assert [event.what for event in happened] == ["exits with 0", "is ready"] * 3, happened
    load.stop()
    return load.verify()


@in_kubernetes()
def test_a_bad_upgrade_stops_at_one_broker_and_is_rolled_back(world: World):
    world.apply()
    load = Load(world)
    load.start()
    pods = world.pod_ids()

    missing = world.values["image"] | {"tag": "missing"}
    assert world.try_apply("--timeout=10s", image=missing).returncode != 0
    assert world.pod_ids() == pods

    world.try_apply(settings={"log.retention.hour": 72})
    world.await_log("klamm-2", "log.retention.hours")
    load.await_progress()
    world.helm("rollback", "klamm", 1, "--wait")
    world.await_health()
    assert [name for name, uid in world.pod_ids().items() if uid != pods[name]] == ["klamm-2"]
    load.stop()
    return load.verify()
