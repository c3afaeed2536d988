"""A source that misbehaves stops only what it affects, and the status says why."""

import json
import os
from http.client import HTTPConnection

from testbed import Testbed

from harness.process import free_port
from runner.programs import attempt, binary, eventually


def test_a_truncated_or_recreated_topic_stops_and_keeps_its_records():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm(3)
        topics = ["shorter", "regrown", "recreated", "intact"]
        for topic in topics:
            kafka.create(topic)
            kafka.write(topic, ["kept"])
        logs = {topic: kafka.brokers[0].directory / f"data/{topic}-0/{0:020}.log" for topic in topics[:2]}
        sizes = {topic: log.stat().st_size for topic, log in logs.items()}
        for topic in topics:
            kafka.write(topic, ["last"])
        klamm.follow(kafka)
        klamm.wait_for_copy(kafka, *topics)

        kafka.brokers[0].kill()
        klamm.wait_for_topic("intact", state="failing", reason="cannot be reached")
        klamm.wait_for("the lag grows", lambda status: status["topics"][0]["lag_seconds"] > 1)
        klamm.mirror("pause", "old")
        for topic, log in logs.items():
            os.truncate(log, sizes[topic])
        kafka.brokers[0].start()
        kafka.write("regrown", ["LAST"])
        kafka.write("regrown", ["more"])
        kafka.delete("recreated")
        kafka.create("recreated")
        kafka.write("recreated", ["x", "y", "z"])
        kafka.write("intact", ["more"])
        klamm.mirror("resume", "old")

        for topic, reason in zip(topics, ["diverged", "diverged", "created again"], strict=False):
            klamm.wait_for_topic(topic, state="stopped", reason=reason)
            assert klamm.values(topic) == ["kept", "last"]
        klamm.wait_for_copy(kafka, "intact")
        assert "not shown to be equal" in klamm.refusal("verify", "old", "regrown")
        assert "diverged" in klamm.refusal("promote", "old", "regrown")

        klamm.mirror("resync", "old", "regrown")
        assert klamm.values("regrown") == ["kept", "last"]
        klamm.mirror("resync", "old", "regrown", "recreated", "--execute")
        klamm.wait_for_copy(kafka, "regrown", "recreated")
        assert klamm.values("regrown.unmirrored") == ["last"]
        assert klamm.values("recreated.unmirrored") == ["kept", "last"]
        klamm.mirror("promote", "old", "shorter", "--force", "--fence", "none")
        assert klamm.write("shorter", ["own"]) == [2]


def test_deleted_records_stop_only_a_topic_that_keeps_its_history():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm(3)
        for name, options in [("plain", []), ("history", ["--set", "retention.ms=-1"])]:
            source.create(name)
            source.write(name, range(3))
            klamm.follow(source, *options, topics=name, name=name)
            klamm.wait_for_copy(source, name)
            klamm.mirror("pause", name)
            source.write(name, range(3, 8))
            source.write(name, range(8, 10))
            source.delete_records(name, 8)
            klamm.mirror("resume", name)
        klamm.wait_for_copy(source, "plain")
        klamm.wait_for_topic("history", "history", state="stopped", reason="offsets 3 to 7")
        klamm.mirror("resume", "history", "--accept-gap")
        eventually("it continues", lambda: klamm.values("history") == ["0", "1", "2", "8", "9"])


def test_a_promotion_that_fails_lifts_its_fence_and_late_records_are_noticed():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        source.create("a")
        klamm.follow(source, "--forward")
        klamm.wait_for_topic("a", obstacles=[])
        assert "promote has failed" in klamm.refusal("promote", "old", "--hold", "1ms")
        assert klamm.write("a", ["forwarded"]) == [0]
        assert source.write("a", ["direct"]) == [1]
        assert "producers have written" in klamm.wait_for_topic("a", foreign_records=1)["obstacles"][0]
        assert "not promoted" in klamm.refusal("delete", "old")
        klamm.promote("--fence", "none")
        source.write("a", ["late"])
        klamm.wait_for_topic("a", late_records=1)
        assert klamm.brokers[0].metric('klamm_mirror_late_records{mirror="old",topic="a"}') == 1
        assert "not shown to be equal" in klamm.refusal("verify", "old")
        klamm.mirror("delete", "old")
        assert klamm.write("a", ["own"]) == [2]


def test_a_revert_needs_all_brokers_and_a_promoted_topic():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm(3)
        source.create("a")
        klamm.follow(source)
        assert klamm.mirror("revert", "old") == ""
        klamm.promote()
        klamm.write("a", range(10))
        klamm.brokers[2].kill()
        eventually("it is refused", lambda: "has a replica of a" in klamm.refusal("revert", "old"))
        assert source.values("a") == []


def test_wrong_commands_change_nothing():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        for topic in ["a", "taken", "x.y"]:
            source.create(topic)
        klamm.create("taken")
        klamm.create("x_y")
        create = ["create", "old", "--from", source.addresses, "--topics"]
        for words, message in [
            ([*create, "nothing"], "no topic that matches"),
            ([*create, "*"], "not a regular expression"),
            ([*create, "a|taken"], "exist here"),
            ([*create, "x.y"], "x_y"),
            ([*create, "a", "--set", "retention.ms=soon"], "retention.ms"),
            ([*create, "a", "--set", "no.such=1"], "no.such"),
            (["create", "a/b", *create[2:], "a"], "name of a mirror"),
            (["create", "old", "--from", klamm.addresses, "--topics", "taken"], "the source is this cluster"),
            (["create", "old", "--from", f"127.0.0.1:{free_port()}", "--topics", "a"], "cannot be reached"),
            (["create", "old", "--from", f"127.0.0.1:{source.brokers[0].admin_port}", "--topics", "a"], "127.0.0.1"),
            (["create", "old", "--topics", "a"], "--from"),
            (["promote", "old"], "there is no mirror"),
        ]:
            assert message in (refusal := klamm.refusal(*words)), (words, refusal)
        assert klamm.mirror("list") == "there are no mirrors\n"
        klamm.mirror(*create, "a")
        klamm.mirror(*create, "a")
        assert "other options" in klamm.refusal(*create, "a", "--forward")
        assert "the mirror old selects a" in klamm.refusal("create", "second", *create[2:], "a")
        assert "has no topic taken" in klamm.refusal("promote", "old", "taken")
        assert "another cluster" in klamm.refusal("set", "old", "--from", bed.klamm().addresses)
        for action in ["pause", "resume", "take", "delete"]:
            admin = HTTPConnection("127.0.0.1", klamm.brokers[0].admin_port)
            admin.request("POST", f"/mirrors/old/{action}", json.dumps({"dry_run": True, "groups": ["billing"]}))
            response = admin.getresponse()
            assert response.status == 400 and b"has no dry run" in response.read(), (action, response.status)
        assert "old" in klamm.mirror("list")


def test_the_check_names_what_differs():
    with Testbed() as bed:
        kafka = bed.kafka(size=2)
        kafka.create("orders", unclean_leader_election_enable="true", flush_messages=1)
        kafka.write("orders", range(10))
        kafka.commit("billing", "orders", 5)
        kafka.producer(transactional_id="payments").init_transactions(60)

        def check(*words):
            done = attempt(binary(), "migrate", "check", "--from", kafka.addresses, "--output", "json", *words)
            findings = [json.loads(line) for line in done.stdout.splitlines()]
            assert all(one["remedy"] or one["verdict"] == "ok" for one in findings), findings
            return done.returncode, "\n".join(f"{one['verdict']} {one['finding']}" for one in findings)

        before = kafka.settings("orders"), set(kafka.admin.list_topics(timeout=60).topics)
        code, findings = check()
        assert code in [0, 4], findings
        for text in ["two replicas", "unclean", "payments"]:
            assert text in findings, findings
        assert before == (kafka.settings("orders"), set(kafka.admin.list_topics(timeout=60).topics))
        kafka.cluster.kill()
        assert check()[0] == 3
