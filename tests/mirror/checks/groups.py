"""No group skips a record that Klamm has, and a standby keeps copying offsets."""

import contextlib
import os
import time

from confluent_kafka import ShareConsumer, TopicPartition
from testbed import Testbed

from runner.programs import eventually

EARLIEST = {"share.auto.offset.reset": "earliest"}


def work_until(side, last):
    """Runs a member of the share group `workers` until it has got the job `last`. Returns its jobs."""
    done = []
    with contextlib.closing(ShareConsumer(side.client | {"group.id": "workers"})) as worker:
        worker.subscribe(["jobs"])

        def has_last():
            done.extend(int(job.value()) for job in worker.poll(0.5) if not job.error())
            return last in done

        eventually(f"job {last} is delivered", has_last)
        worker.commit_sync()
    return sorted(done)


def test_a_share_group_moves_from_kafka_and_back_with_its_backlog_and_settings():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        kafka.create("jobs")
        for group in ["workers", "never-started"]:
            kafka.configure(group, "share.auto.offset.reset", "earliest", kind="group")
        for jobs in [range(5), range(5, 10)]:
            kafka.write("jobs", jobs)
            work_until(kafka, jobs[-1])
        kafka.write("jobs", range(10, 20))
        klamm.follow(kafka)
        klamm.wait_for("the group is known", lambda status: status["groups"])
        klamm.promote()
        assert klamm.own_settings("workers", "group") == klamm.own_settings("never-started", "group") == EARLIEST
        # The start offset that Kafka tells is from before the last acknowledgement.
        assert work_until(klamm, 19) in [list(range(first, 20)) for first in range(5, 11)]

        klamm.write("jobs", range(20, 30))
        klamm.mirror("revert", "old")
        assert work_until(kafka, 29) == list(range(20, 30))


def test_a_restarted_member_waits_without_partitions_until_the_last_one_has_left_the_source():
    with Testbed() as bed:
        old, new = bed.klamm(), bed.klamm()
        old.create("orders")
        old.write("orders", ["read", "unread"])
        old.commit("billing", "orders", 1)
        new.follow(old)
        remaining = old.consumer("billing")
        remaining.subscribe(["orders"])
        eventually("a member reads at the source", lambda: remaining.poll(0.1))
        eventually("the offset is copied", lambda: new.committed("billing") == {"orders": 1})

        assignments = []
        with contextlib.closing(new.consumer("billing")) as moved:
            moved.subscribe(["orders"], on_assign=lambda _, partitions: assignments.append(len(partitions)))
            eventually("the member has joined", lambda: moved.poll(0.1) or assignments)
            assert assignments == [0]
            remaining.close()
            assert eventually("the member reads", lambda: moved.poll(0.1)).value() == b"unread"
            assert assignments == [0, 1]


def test_offsets_beyond_the_copy_are_lowered_in_any_order_of_commands():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm(1, {"klamm.mirror.bytes.per.second": 1000})
        for topic in ["orders", "payments"]:
            west.create(topic)
        west.write("payments", (os.urandom(5000).hex() for _ in range(1000)))
        groups = ["one-topic", "two-topics", "taken"]
        west.commit("two-topics", "orders", 0)
        for group in groups:
            west.commit(group, "payments", 1000)
        east.follow(west)
        eventually("offsets are copied", lambda: all(east.committed(group).get("payments") for group in groups))
        west.cluster.kill()

        east.mirror("take", "old", "taken")
        east.mirror("promote", "old", "orders", "--force")
        assert east.committed("two-topics")["payments"] == 1000
        east.mirror("promote", "old", "payments", "--force")
        east.mirror("delete", "old")
        (first_new,) = east.write("payments", ["new"])
        assert first_new < 1000
        assert all(0 < east.committed(group)["payments"] <= first_new for group in groups)


def test_a_job_without_members_is_copied_after_each_switch():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("orders")
        west.write("orders", range(10))
        west.commit("job", "orders", 0)
        east.follow(west)
        west.follow(east, "--skip-existing")

        def wait_for_offset(side, offset):
            eventually(f"offset {offset} is copied", lambda: side.committed("job") == {"orders": offset})

        wait_for_offset(east, 0)
        for offset, primary, standby in [(1, east, west), (2, west, east), (3, east, west)]:
            primary.promote("--fence", "switch")
            standby.wait_for_topic("orders", state="following")
            # A new coordinator has not seen where the job has last committed.
            if offset == 3:
                standby.cluster.kill()
            primary.commit("job", "orders", offset)
            if offset == 3:
                standby.brokers[0].start()
                standby.wait_for_topic("orders", state="following")
            wait_for_offset(standby, offset)


def test_since_leaves_out_no_unread_record_without_saying_so():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("orders")
        producer = source.producer()
        for hours in [6, 5, 4, 0]:
            producer.produce("orders", str(hours), timestamp=int(time.time() - hours * 3600) * 1000)
            assert producer.flush(60) == 0
        source.commit("daily", "orders", 2)
        klamm.follow(source, "--since", "2h")
        eventually("the unread records are copied", lambda: klamm.values("orders") == ["4", "0"])

        source.commit("rewound", "orders", 0)
        klamm.wait_for_topic("orders", obstacles="gives up: rewound")
        assert "unread records" in klamm.refusal("promote", "old", "--quiet", "0s")
        klamm.mirror("take", "old", "rewound")
        klamm.promote()
        assert klamm.committed("rewound") == {"orders": 2}


def test_a_group_that_the_source_deletes_can_come_back_as_a_share_group():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("jobs")
        source.write("jobs", range(10))
        for group in ["replay", "workers"]:
            source.commit(group, "jobs", 10)
        klamm.follow(source)
        eventually("the offsets are copied", lambda: klamm.committed("replay") and klamm.committed("workers"))
        klamm.mirror("pause", "old")
        for deleted in source.admin.delete_consumer_groups(["replay", "workers"]).values():
            deleted.result()
        source.configure("workers", "share.auto.offset.reset", "earliest", kind="group")
        work_until(source, 9)
        source.write("jobs", range(10, 20))
        klamm.mirror("resume", "old")
        klamm.wait_for_copy(source, "jobs")
        eventually("the offset is deleted", lambda: not klamm.committed("replay"))
        klamm.promote()
        assert work_until(klamm, 19) == list(range(10, 20))


def test_the_primary_ignores_offsets_in_the_records_of_a_forced_standby():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("orders")
        west.commit("job", "orders", 0)
        east.follow(west)
        west.follow(east, "--skip-existing")
        eventually("the offset is copied", lambda: east.committed("job"))
        east.promote("--fence", "switch")
        west.wait_for_topic("orders", state="following")
        west.mirror("promote", "old", "--force", "--fence", "none")
        for side in [west, east]:
            side.write("orders", range(3))
        west.commit("job", "orders", 3)
        assert east.committed("job") == {"orders": 0}


def test_a_consumer_group_without_offsets_is_an_obstacle():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm()
        kafka.create("quiet")
        klamm.follow(kafka)
        member = kafka.consumer("alerts", group_protocol="consumer", auto_offset_reset="latest")
        with contextlib.closing(member):
            member.subscribe(["quiet"])
            eventually("it has its partition", lambda: member.poll(0.1) or member.assignment())
            klamm.wait_for_topic("quiet", obstacles="still read at the source: alerts")


def test_a_group_that_runs_here_gets_its_offset_in_a_topic_that_is_added():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        for topic, offset in [("first", 10), ("added", 4)]:
            source.create(topic)
            source.write(topic, range(10))
            source.commit("billing", topic, offset)
        klamm.follow(source, topics="first")
        klamm.wait_for_copy(source, "first")
        klamm.wait_for("the group is known", lambda status: status["groups"])
        klamm.mirror("take", "old", "billing")
        member = klamm.consumer("billing", auto_offset_reset="latest", topic_metadata_refresh_interval_ms=200)
        with contextlib.closing(member):
            member.subscribe(["^(first|added)$"])
            eventually("it has its partition", lambda: member.poll(0.1) or member.assignment())
            klamm.mirror("set", "old", "--topics", "first|added")
            record = eventually("it reads the backlog", lambda: member.poll(0.1))
            assert record.topic() == "added" and record.offset() <= 4


def test_offsets_are_copied_in_spite_of_an_open_transaction_and_long_metadata():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm(1, {"offset.metadata.max.bytes": 3})
        source.create("orders")
        source.write("orders", range(10))
        source.commit("job", "orders", 2)
        producer = source.producer(transactional_id="job", transaction_timeout_ms=600_000)
        producer.init_transactions(60)
        producer.begin_transaction()
        with contextlib.closing(source.consumer("job")) as job:
            producer.send_offsets_to_transaction([TopicPartition("orders", 0, 5)], job.consumer_group_metadata(), 60)
        klamm.follow(source)
        klamm.wait_for("the limit is named", lambda status: "offset.metadata.max.bytes" in str(status["problems"]))
        klamm.wait_for_topic("orders", obstacles="still read at the source: job")
        assert klamm.committed("job") == {"orders": 2}
