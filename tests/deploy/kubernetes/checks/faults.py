"""Brokers and nodes die, and memory is short."""

from confluent_kafka import Producer

import tools
from load import Load
from world import World, in_kubernetes


@in_kubernetes()
def test_kills_lose_no_record(world: World):
    world.apply()
    load = Load(world)
    load.start()
    for pods in [["klamm-1"], ["klamm-0", "klamm-1", "klamm-2"]]:
        _kill_and_await_restart(world, pods)
        load.await_progress()

    node = world.nodes["c1"]
    since = len(world.history.events)
    node.kill()
    load.await_progress()
    node.start()
    world.eventually("its broker is back", lambda: world.history.of("is ready", since=since))
    world.await_health()
    load.stop()
    return load.verify()


@in_kubernetes(helm=tools.HELM_3)
def test_brokers_take_twice_their_memory_limit_at_full_speed(world: World):
    record = bytes(1000)
    count = 550_000
    world.apply(resources={"requests": {"memory": "256Mi"}, "limits": {"memory": "256Mi"}})
    load = Load(world)
    load.start()
    world.klamm("topic", "create", "bulk", "--partitions=6")
    world.klamm("acl", "add", "--user=app", "--topic=bulk", "--producer")
    results = []
    producer = Producer(load.config | {"on_delivery": lambda error, _: results.append(error)})
    for _ in range(count):
        while len(producer) >= 50_000:
            producer.poll(0.1)
        producer.produce("bulk", record)
    producer.flush()
    assert results.count(None) == count, next(filter(None, results))
    load.stop()
    assert not world.history.of("exits")
    return load.verify()


def _kill_and_await_restart(world: World, pods: list[str]) -> None:
    since = len(world.history.events)
    for pod in pods:
        world.kill(pod)
    world.eventually("they are back", lambda: len(world.history.of("is ready", since=since)) == len(pods))
    assert sorted(world.history.of("exits", since=since)) == [(pod, "exits with 137") for pod in pods]
