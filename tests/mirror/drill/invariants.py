"""Compares the clusters with the model, through Kafka's clients.

1. The source keeps working, or is fenced on the operator's order. Without a fence, it is as it was.
2. No group skips a record, and no acknowledged record is lost unless the operator has given it up.
3. A mirror never widens a permission, and a removal reaches the standby.
4. The target is as complete as a new one: records, settings, and the offsets of groups.

The applications keep running. So a check first notes what exists, and then waits for the other side to reach that.
"""

from confluent_kafka import IsolationLevel, KafkaError

from . import acls
from .model import GROUPS, PRODUCERS, TOPICS, TOPICS_OF, groups_of
from .waiting import until_passes
from .world import (
    SHARE_GROUP_SETTINGS,
    committed_records,
    committed_values,
    describe_settings,
    end_offsets,
    private_topic,
)

FENCE_ERRORS = {"size": KafkaError.MSG_SIZE_TOO_LARGE, "acl": KafkaError.TOPIC_AUTHORIZATION_FAILED}
SIZE_FENCE_SETTINGS = {"max.message.bytes", "follower.replication.throttled.replicas"}
COPIED_SETTINGS = ["max.message.bytes", "cleanup.policy", "retention.ms"]
MIRRORED_RESOURCES = [("topic", topic) for topic in TOPICS] + [("group", group.name) for group in GROUPS]


def check_all(world):
    if world.model.has_mirror:
        until_passes(status_shows_the_orders, world)
    # Offsets are copied every 5 s. Noting them first lets that time pass during the other checks.
    source_offsets = until_passes(offsets_to_copy, world)
    check_source(world)
    check_records(world)
    check_permissions(world)
    check_completeness(world, source_offsets)


def status_shows_the_orders(world):
    states, status = world.mirror.states()
    for name, service in world.model.services.items():
        expected = "paused" if world.model.is_paused and service.state == "following" else service.state
        for topic in TOPICS_OF[name]:
            assert states.get(topic) == expected, f"{topic} is {states.get(topic)}, not {expected}\n{status}"


# 1. The source


def check_source(world):
    for name, service in world.model.services.items():
        until_passes(source_has_only_this_fence, world, name, service.fence)
    world.workload.wait_for_writes()
    until_passes(transactions_end_at_the_source, world, until_passes(end_offsets, world.source, TOPICS))
    # This comes last, because one broker can describe a new fence a moment before the leader applies it.
    for name, service in world.model.services.items():
        if service.fence != "none":
            (result,) = world.source.produce(name, [world.unique("fenced")], enable_idempotence=False)
            is_refused = isinstance(result, KafkaError) and result.code() == FENCE_ERRORS[service.fence]
            assert is_refused, f"the {service.fence} fence of {name} has answered a write with {result}"


def source_has_only_this_fence(world, service, fence):
    bindings = acls.describe(world.source)
    for topic in TOPICS_OF[service]:
        changed = dict(world.source_settings(topic).items() - world.original_settings[topic].items())
        problem = f"the fence of {topic} should be {fence}"
        if fence == "size":
            assert "max.message.bytes" in changed and changed.keys() <= SIZE_FENCE_SETTINGS, f"{problem}: {changed}"
        else:
            assert not changed, f"{problem}: {changed}"
        assert (acls.fence(topic) in bindings) == (fence == "acl"), f"{problem}: {bindings}"


def transactions_end_at_the_source(world, ends):
    assert_reached(end_offsets(world.source, TOPICS, IsolationLevel.READ_COMMITTED), ends, "the last stable offset")


# 2. Records and groups


def check_records(world):
    for producer in PRODUCERS:
        topic = producer.topic
        owner = world.model.owner(topic)
        acknowledged = world.workload.values(producer) - world.abandoned
        values = until_passes(log_has_each_value_once, world.sides[owner], topic, acknowledged)
        for group in groups_of(topic):
            is_cut_off = world.model.is_paused and world.model.cluster_of(group) != owner
            available = committed_values(world.target, topic) if is_cut_off else values
            until_passes(group_has_read, world, group, available)


def log_has_each_value_once(side, topic, acknowledged):
    """Returns the committed values."""
    records = committed_records(side, topic)
    values = {record.value.decode() for record in records}
    assert acknowledged <= values, f"{topic} has lost {some_of(acknowledged - values)}"
    assert len(values) == len(records), f"{topic} has {len(records) - len(values)} duplicates"
    return values


def group_has_read(world, group, values):
    delivered = world.workload.values(group)
    assert values <= delivered, f"{group} has not received {some_of(values - delivered)}"
    aborted = {value for value in delivered if value.startswith("aborted")}
    assert not aborted, f"{group} has received {some_of(aborted)}"


# 3. Permissions


def check_permissions(world):
    model = world.model
    for cluster, side in world.sides.items():
        # This check is not retried, because a permission must not be wider even for a moment.
        readers = acls.readers(acls.describe(side), "topic", private_topic(cluster))
        strangers = {f"User:{user}" for user, grant in model.grants.items() if grant.cluster != cluster}
        assert not readers & strangers, f"the mirror has opened {private_topic(cluster)} to {readers & strangers}"
    until_passes(permissions_are_as_granted, world, model.source)
    if model.has_mirror and model.are_acls_copied:
        until_passes(permissions_are_as_granted, world, model.target)


def permissions_are_as_granted(world, cluster):
    bindings = acls.describe(world.sides[cluster])
    granted = {acl for user, grant in world.model.grants.items() for acl in acls.of_rule(grant.rule, user)}
    for kind, name in MIRRORED_RESOURCES:
        actual = acls.readers(bindings, kind, name)
        expected = acls.readers(granted, kind, name)
        assert actual == expected, f"{name} in {cluster}: open to {actual - expected}, closed to {expected - actual}"
    if cluster == world.model.source and not world.model.is_standby:
        # Nothing is copied to Kafka, so even the form of its ACLs has to stay.
        differing = (bindings - set(map(acls.fence, TOPICS))) ^ (granted | set(acls.FOR_APPLICATIONS))
        assert not differing, f"Kafka's ACLs have changed: {differing}"


# 4. The target


def offsets_to_copy(world):
    model = world.model
    groups = [group for service in model.services_in("following") for group in groups_of(service)]
    return {
        group: world.workload.offsets(group, model.source)
        for group in groups
        if model.cluster_of(group) == model.source
    }


def check_completeness(world, source_offsets):
    for service in world.model.services_in("following"):
        ends = until_passes(end_offsets, world.source, TOPICS_OF[service])
        until_passes(target_has_the_records, world, service, ends, committed_records(world.source, service))
        until_passes(target_has_the_settings, world, service)
    for group, offsets in source_offsets.items():
        until_passes(target_has_the_offsets, world, group, offsets)


def target_has_the_records(world, service, ends, records):
    assert_reached(end_offsets(world.target, TOPICS_OF[service]), ends, "the end of the copy")
    copies = {(copy.partition, copy.offset): copy for copy in committed_records(world.target, service)}
    for record in records:
        copy = copies.get((record.partition, record.offset))
        assert copy == record, f"{service} has {copy} instead of {record}"


def target_has_the_settings(world, service):
    resources = [("topic", topic, COPIED_SETTINGS) for topic in TOPICS_OF[service]]
    resources += [("group", group.name, SHARE_GROUP_SETTINGS) for group in groups_of(service) if group.kind == "share"]
    for kind, name, settings in resources:
        original = describe_settings(world.source, kind, name)
        copy = describe_settings(world.target, kind, name)
        for setting in settings:
            assert copy[setting].value == original[setting].value, f"{name} has {copy[setting]} at the target"


def target_has_the_offsets(world, group, offsets):
    assert_reached(world.workload.offsets(group, world.model.target), offsets, f"the copied offset of {group.name}")


def assert_reached(offsets, goals, what):
    for partition, goal in goals.items():
        assert offsets.get(partition, -1) >= goal, f"{what} in {partition} is {offsets.get(partition)}, below {goal}"


def some_of(values):
    return f"{len(values)} records, such as {sorted(values)[:3]}"
