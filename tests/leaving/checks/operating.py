"""Monitors, topic managers and scripts get from Klamm what they got from Kafka, or a clear refusal."""

import json
import os
import time
import urllib.error
import urllib.request

import wire
from confluent_kafka import KafkaError
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from formats import Record, current_batch
from raw import TIMEOUT_MS, RawClient, only
from testbed import Testbed
from watching import log_lines, values, wait_for_gauge

from harness.cluster import Broker
from harness.process import free_port
from runner.programs import LIMIT_SECONDS, eventually

HOUR = 3600


def write_aged(client, topic, index, hours, count=1, size=10):
    """Writes one batch of records that are this old, and returns the error code."""
    records = [Record(None, os.urandom(size), int(time.time() - hours * HOUR) * 1000)] * count
    return only(client.produce(7, topic, current_batch("none", records), index))["error"]


def commit(client, group, topic, offsets):
    partitions = [
        {"index": index, "offset": offset, "time": -1, "metadata": ""} for index, offset in enumerate(offsets)
    ]
    fields = {"group": group, "generation": -1, "member": "", "topics": [{"name": topic, "partitions": partitions}]}
    client.insist(lambda: client.coordinator(group), wire.OFFSET_COMMIT, 1, **fields)


def check_lag(klamm, group, records, worst, hours, missed=0):
    labels = {"group": group, "topic": "orders"}
    wait_for_gauge(klamm, "klamm_group_lag_records", records, **labels)
    wait_for_gauge(klamm, "klamm_group_max_lag_records", worst, **labels)
    wait_for_gauge(klamm, "klamm_group_missed_records", missed, **labels)
    wait_for_gauge(klamm, "klamm_group_lag_seconds", hours * HOUR, hours * (HOUR + 600), **labels)
    described = json.loads(klamm.cluster.klamm("group", "describe", group, "--output", "json"))
    assert described["lag"] == records, described
    assert sum(partition["missed"] for partition in described["partitions"]) == missed, described


def test_the_lag_is_reported_in_seconds_and_without_deleted_records():
    with Testbed() as bed:
        klamm = bed.klamm(3)
        client = RawClient(bed, klamm)
        client.create("orders", 3)
        for index in range(3):
            assert not write_aged(client, "orders", index, hours=4 + index, count=100)
            assert not write_aged(client, "orders", index, hours=1 + index, count=10)
        # Each partition has the oldest record for one group, so some are not on the group's coordinator.
        groups = {"first": [0, 100, 110], "second": [100, 50, 100], "third": [110, 110, 105], "current": [110] * 3}
        for group, offsets in groups.items():
            commit(client, group, "orders", offsets)
        check_lag(klamm, "first", records=120, worst=110, hours=4)
        check_lag(klamm, "second", records=80, worst=60, hours=5)
        check_lag(klamm, "third", records=5, worst=5, hours=3)
        check_lag(klamm, "current", records=0, worst=0, hours=0)

        klamm.delete_records("orders", 103)
        check_lag(klamm, "first", records=17, worst=10, hours=2, missed=103)


def test_the_lag_in_seconds_includes_records_that_are_only_in_the_archive():
    with Testbed() as bed:
        klamm = bed.klamm(3, {"klamm.archive.url": f"dir:{bed.directory}/archive"})
        client = RawClient(bed, klamm)
        klamm.cluster.create("orders", segment_bytes=1 << 20, local_retention_ms=1)
        client.wait_for("orders")
        for hours in range(6, 0, -1):
            assert not write_aged(client, "orders", 0, hours, size=600_000)
        eventually("the first records have left the disk", lambda: klamm.cluster.status("orders")[0]["local_start"] > 2)
        commit(client, "billing", "orders", [1])
        check_lag(klamm, "billing", records=5, worst=5, hours=5)


def test_settings_that_kafka_4_has_removed_read_back_and_apply():
    def fetch_error():
        return only(client.fetch(2, "orders", 0))["error"]

    written = {
        "message.format.version": "3.0-IV1",
        "message.downconversion.enable": "false",
        "message.timestamp.difference.max.ms": str(HOUR * 1000),
        "remote.log.msk.disable.policy": "Delete",
        "confluent.placement.constraints": "",
    }
    with Testbed() as bed:
        klamm = bed.klamm()
        client = RawClient(bed, klamm)
        client.create("orders", settings=written)
        klamm.cluster.kill()
        klamm.brokers[0].start()
        client = RawClient(bed, klamm)
        client.wait_for("orders")
        assert klamm.own_settings("orders") == written
        late = KafkaError.INVALID_TIMESTAMP
        assert [write_aged(client, "orders", 0, hours) for hours in [2, 0.5, -0.5, -2]] == [late, 0, 0, late]
        assert fetch_error() == KafkaError.UNSUPPORTED_VERSION

        remove_settings(klamm, "orders", *written)
        assert klamm.own_settings("orders") == {}
        eventually("old records are accepted", lambda: not write_aged(client, "orders", 0, hours=2))
        assert fetch_error() == 0


def remove_settings(side, topic, *names):
    entries = [ConfigEntry(name, None, incremental_operation=AlterConfigOpType.DELETE) for name in names]
    (altered,) = side.admin.incremental_alter_configs(
        [ConfigResource("topic", topic, incremental_configs=entries)]
    ).values()
    altered.result()


def reassign(client, topic, replicas):
    """Sends AlterPartitionReassignments 0 for the first partition. Returns its error code, and what follows."""
    # This version has compact arrays and tagged fields, which `wire` lacks. The first byte ends the header.
    name = bytes([len(topic) + 1]) + topic.encode()
    brokers = bytes([len(replicas) + 1]) + b"".join(wire.encode("i32", broker) for broker in replicas)
    partition = name + b"\x02" + wire.encode("i32", 0)
    connection = client.connect(client.controller())
    connection.send_body(45, 0, b"\0" + wire.encode("i32", TIMEOUT_MS) + b"\x02" + partition + brokers + b"\0\0\0")
    _, found, result = connection.receive_frame().read().partition(partition)
    assert found, "the whole request has failed"
    return int.from_bytes(result[:2]), result[2:]


def test_a_manager_gets_two_replicas_only_if_a_setting_allows_it():
    with Testbed() as bed:
        for is_allowed in [False, True]:
            client = RawClient(
                bed, bed.klamm(3, {"klamm.reassign.two.replicas.enable": "true" if is_allowed else None})
            )
            client.create("orders")
            replicas = client.partitions("orders")[0]["replicas"]
            error, message = reassign(client, "orders", replicas[:2])
            if is_allowed:
                assert error == 0, message
                eventually(
                    "a replica is removed", lambda client=client: len(client.partitions("orders")[0]["replicas"]) == 2
                )
            else:
                assert error != 0 and b"klamm.reassign.two.replicas.enable" in message, message
                assert client.partitions("orders")[0]["replicas"] == replicas
                assert reassign(client, "orders", replicas[::-1])[0] == 0


def test_the_number_of_replicas_stays_the_same_while_the_balancer_moves_them():
    with Testbed() as bed:
        settings = {
            "klamm.balance.delay.ms": 1000,
            # By default, the balancer moves nothing on a machine whose disk is three quarters full.
            "klamm.balance.disk.percent": 100,
            # The low rate stands for large partitions.
            "klamm.move.bytes.per.second": 1_000_000,
        }
        klamm = bed.klamm(3, settings)
        client = RawClient(bed, klamm)
        client.create("orders", 8)
        for index in list(range(8)) * 2:
            assert not write_aged(client, "orders", index, hours=0, size=500_000)
        before = {broker["id"] for broker in client.metadata()["brokers"]}
        fourth = Broker(klamm.brokers[0].directory.parent, 3, {})
        fourth.settings = klamm.brokers[0].settings | {"klamm.peer.listener": fourth.peer_address}
        fourth.start()
        bed.callback(fourth.kill)
        seen_moving = []

        def has_moved():
            is_moving = "orders" in klamm.cluster.klamm("reassign", "list")
            seen_moving.append(is_moving)
            partitions = [found for port in client.ports for found in client.partitions("orders", port).values()]
            for partition in partitions:
                assert len(partition["replicas"]) == 3, partition
                assert {partition["leader"], *partition["in_sync"]} - {-1} <= set(partition["replicas"]), partition
            return not is_moving and any(set(partition["replicas"]) - before for partition in partitions)

        eventually("the new broker has replicas", has_moved)
        assert any(seen_moving), "no move lasted long enough to be seen"


def post(klamm, path, body):
    """Returns the status of a request to the admin port."""
    try:
        with urllib.request.urlopen(
            f"http://{klamm.brokers[0].admin_address}{path}", body.encode(), LIMIT_SECONDS
        ) as response:
            return response.status
    except urllib.error.HTTPError as refusal:
        with refusal:
            return refusal.code


def test_an_action_with_a_malformed_body_changes_nothing():
    def states():
        mirror = json.loads(klamm.mirror("status", "old", "--output", "json"))
        push = json.loads(klamm.cluster.klamm("push", "status", "billing", "--output", "json"))
        replay = json.loads(klamm.cluster.klamm("replay", "status", "again", "--output", "json"))
        return [mirror["is_paused"], push["state"] == "paused", replay["state"] == "paused"]

    with Testbed() as bed:
        source = bed.klamm()
        klamm = bed.klamm(settings={"klamm.push.allow": "127.0.0.1"})
        source.create("orders")
        klamm.follow(source)
        klamm.wait_for_copy(source, "orders")
        klamm.create("own")
        klamm.write("own", range(1000))
        klamm.cluster.klamm("push", "create", "billing", "--topic", "own", "--to", f"http://127.0.0.1:{free_port()}/")
        # The replay is too slow to end during the test.
        klamm.cluster.klamm(
            "replay", "create", "own", "--to", "copy", "--create-target", "--name", "again", "--rate", 1
        )

        bodies = [
            '{"dry_run": true',
            '{"dry_run": "true"}',
            '{"dryrun": true}',
            '{"dry_run": true}',
            "{} {}",
            "[1]",
            "no",
        ]
        paths = ["/mirrors/old/delete", "/mirrors/old/pause", "/mirrors/old/resume"]
        paths += [f"/push/billing/{action}" for action in ["pause", "resume", "rotate", "redrive", "delete"]]
        paths += [f"/replays/again/{action}" for action in ["pause", "resume", "cancel"]]
        requests = [(path, body) for path in paths for body in bodies]
        requests.append(("/mirrors/old/delete", '{"topics": ["orders"]}'))
        accepted = {request: status for request in requests if (status := post(klamm, *request)) != 400}
        assert not accepted, accepted
        assert states() == [False] * 3

        for path in ["/mirrors/old/pause", "/push/billing/pause", "/replays/again/pause"]:
            assert post(klamm, path, "{}") == 200, path
        eventually("all are paused", lambda: states() == [True] * 3)
        assert post(klamm, "/push/billing/delete", "") == 200


def test_kafkas_spelling_of_the_default_sets_the_default_quota():
    def entities():
        return [json.loads(line)["entity"] for line in klamm("quota", "list", "--output", "json").splitlines()]

    with Testbed() as bed:
        klamm = bed.klamm().cluster.klamm
        klamm("quota", "set", "--user", "<default>", "producer_byte_rate=10000")
        assert entities() == [{"user": None}]
        klamm("quota", "unset", "--default-user", "producer_byte_rate")
        klamm("quota", "set", "--client-id", "<default>", "producer_byte_rate=10000")
        assert [list(entity.values()) for entity in entities()] == [[None]]


def test_a_fence_that_another_program_removes_raises_an_alarm():
    def alarms():
        return sum(values(klamm, "klamm_mirror_removed_fences", mirror="old", topic="orders"))

    def remove_the_fence():
        logged = len(log_lines(klamm, "WARN", "fence", "orders"))
        klamm.wait_for_topic("orders", fence="size")
        assert not alarms()
        remove_settings(source, "orders", "max.message.bytes")
        klamm.wait_for_topic("orders", reason="the fence was removed at the source")
        eventually("the metric shows it", alarms)
        assert len(log_lines(klamm, "WARN", "fence", "orders")) > logged

    def wait_until_cleared():
        eventually("the alarm has ended", lambda: not alarms())
        assert "was removed" not in str(klamm.wait_for_topic("orders", state="promoted")["reason"])

    with Testbed() as bed:
        source = bed.klamm()
        klamm = bed.klamm()
        source.create("orders")
        source.write("orders", ["first"])
        klamm.follow(source)
        klamm.wait_for_copy(source, "orders")
        klamm.promote()
        remove_the_fence()
        klamm.mirror("promote", "old", "orders", "--force", "--fence", "size")
        wait_until_cleared()
        assert "max.message.bytes" in source.own_settings("orders")

        remove_the_fence()
        klamm.cluster.kill()
        klamm.brokers[0].start()
        eventually("the alarm survives a restart", alarms)
        klamm.mirror("unfence", "old", "orders")
        wait_until_cleared()
        assert source.own_settings("orders") == {}


def check_a_topic_that_is_created_again_raises_the_alarm_until_it_is_fenced(bed, source, fence):
    def alarms():
        return sum(values(klamm, "klamm_mirror_removed_fences", mirror="old", topic="orders"))

    klamm = bed.klamm()
    source.create("orders")
    source.write("orders", ["first", "second", "third"])
    klamm.follow(source)
    klamm.wait_for_copy(source, "orders")
    klamm.promote()
    klamm.wait_for_topic("orders", fence="size")

    source.delete("orders")
    source.create("orders")
    source.write("orders", ["forgotten"])
    eventually("the alarm fires", alarms)
    wait_for_gauge(klamm, "klamm_mirror_late_records", 1, mirror="old")
    klamm.mirror("promote", "old", "orders", "--force", "--fence", "size")
    eventually("the alarm has ended", lambda: not alarms())
    assert source.own_settings("orders")["max.message.bytes"] == fence


def test_a_topic_that_is_created_again_at_kafka_raises_the_alarm():
    with Testbed() as bed:
        check_a_topic_that_is_created_again_raises_the_alarm_until_it_is_fenced(bed, bed.kafka("3.9"), fence="78")


def test_a_topic_that_is_created_again_at_klamm_raises_the_alarm():
    with Testbed() as bed:
        check_a_topic_that_is_created_again_raises_the_alarm_until_it_is_fenced(bed, bed.klamm(), fence="0")


def test_a_standby_keeps_the_hours_of_its_primary_below_a_topics_own_retention():
    with Testbed() as bed:
        primary = bed.klamm(1, {"log.retention.hours": 720})
        primary.create("orders", retention_ms=86400000)
        standby = bed.klamm()
        standby.follow(primary)
        standby.wait_for_copy(primary, "orders")
        standby.promote()
        remove_settings(standby, "orders", "retention.ms")
        assert standby.settings("orders")["retention.ms"] == str(720 * HOUR * 1000)


def test_removing_a_setting_after_a_move_and_a_failover_gives_the_value_of_the_first_cluster():
    own = {"retention.ms": "86400000", "message.timestamp.difference.max.ms": "3600000"}
    only_kafka_3 = {"message.format.version": "3.0-IV1", "segment.bytes": "524288"}
    with Testbed() as bed:
        source = bed.kafka("3.9", settings={"log.retention.hours": 720})
        RawClient(bed, source).create("orders", settings=own | only_kafka_3)
        source.write("orders", ["first"])
        for _ in ["move", "failover"]:
            klamm = bed.klamm()
            klamm.follow(source)
            klamm.wait_for_copy(source, "orders")
            expected = source.own_settings("orders")
            assert klamm.own_settings("orders") == expected
            klamm.promote()
            source = klamm
        remove_settings(klamm, "orders", *own)
        assert klamm.settings("orders")["retention.ms"] == str(720 * HOUR * 1000)
        client = RawClient(bed, klamm)
        eventually("old records are accepted", lambda: not write_aged(client, "orders", 0, hours=24))


def test_a_mirror_names_the_topics_on_which_a_manager_would_undo_an_override():
    with Testbed() as bed:
        source = bed.klamm()
        klamm = bed.klamm()
        source.create("managed", retention_ms=86400000)
        source.create("plain")
        words = ["--set", "retention.ms=-1", "--output", "json"]
        created = json.loads(klamm.follow(source, *words))
        klamm.wait_for_copy(source, "managed", "plain")
        changed = json.loads(klamm.mirror("set", "old", *words))
        for (note,) in [created["notes"], changed["notes"]]:
            assert note.endswith("after the promotion: managed"), note


def test_an_old_consumer_passes_the_end_of_a_batch_that_compaction_has_removed():
    def write(*keys):
        records = [Record(key, bytes(400_000), int(time.time() * 1000)) for key in keys]
        assert not only(client.produce(7, "prices", current_batch("none", records)))["error"]

    def offsets_from(offset):
        fetched = only(client.fetch(3, "prices", offset, max_bytes=500_000))["records"]
        return [record.offset for record in fetched.records]

    def is_compacted():
        write(b"later")
        return offsets_from(1)[:1] != [1]

    with Testbed() as bed:
        client = RawClient(bed, bed.klamm(settings={"log.cleaner.backoff.ms": 100}))
        settings = {"cleanup.policy": "compact", "segment.bytes": str(1 << 20), "min.cleanable.dirty.ratio": "0"}
        client.create("prices", settings=settings)
        write(b"kept", b"replaced")
        write(b"replaced")
        eventually("the record is compacted", is_compacted)
        assert offsets_from(1) == [2]


def test_new_topics_are_archived_by_default_without_a_setting_that_a_manager_would_remove():
    def is_archived(cluster, topic):
        return cluster.settings(topic)["remote.storage.enable"] == "true"

    with Testbed() as bed:
        klamm = bed.klamm(1, {"klamm.archive.interval.ms": 100})
        client = RawClient(bed, klamm)
        client.create("before")
        klamm.cluster.klamm("config", "set", "broker", "default", "klamm.archive.new.topics.enable=true")
        client.create("orders")
        client.create("declined", settings={"remote.storage.enable": "false"})
        commit(client, "group", "orders", [0])
        topics = ["before", "orders", "declined", "__consumer_offsets"]
        assert [topic for topic in topics if is_archived(klamm, topic)] == ["orders"]
        assert klamm.own_settings("orders") == {}

        klamm.write("orders", ["first"])
        eventually("the record is archived", lambda: list(bed.directory.glob("**/archive/log/**/*.log")))
        standby = bed.klamm(1, {"klamm.archive.new.topics.enable": "true"})
        standby.follow(klamm)
        standby.wait_for_copy(klamm, "orders")
        assert not is_archived(standby, "orders"), "it would keep the records that the source deletes"
        eventually(
            "the standby names the missing archive",
            lambda: "remote.storage.enable" in standby.mirror("status", "old", "--output", "json"),
        )
