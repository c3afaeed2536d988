"""A second Klamm cluster takes over, and gives back."""

from applications import Application, audit, wait_until_read
from regions import TABLE, Regions
from testbed import Testbed

from harness.store import Directory
from runner.programs import binary, eventually


def test_a_planned_switch_and_its_return_keep_clients_running():
    with Testbed() as bed:
        west, east = bed.klamm(3), bed.klamm(3)
        west.create("orders", 4)
        writers = [Application(bed, "Writer", west, "orders", "west", 1000).wait_for_progress()]
        readers = [Application(bed, "Reader", west, "orders", "billing", "classic").wait_for_progress()]
        east.follow(west, "--forward", name="west")
        west.follow(east, "--forward", "--skip-existing", name="east")
        writers.append(Application(bed, "writer.py", east, "orders", "east", 1000).wait_for_progress())
        for new, old, names in [(east, west, ["west", "east"]), (west, east, ["east", "west"])]:
            new.promote("--fence", "switch", name=names[0])
            old.wait_for_topic("orders", names[1], state="following")
            for application in writers + readers:
                application.wait_for_progress()
        for writer in writers:
            writer.stop()
        wait_until_read(writers, readers)
        readers[0].stop()
        east.wait_for_copy(west, "orders")
        east.mirror("verify", "west")
        return f"{audit(writers, readers)} records"


def test_clusters_that_mirror_each_other_do_not_ask_about_a_group_in_a_circle():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        for topic in ["orders", "local"]:
            west.create(topic)
        east.create("payments")
        west.commit("reader", "local", 0)
        east.commit("other", "payments", 0)
        east.follow(west, topics="orders")
        west.follow(east, topics="payments")
        east.wait_for_topic("orders", obstacles=[])
        assert east.committed("reader") == {}
        # Each side asks once in five seconds, and this test takes less than two minutes.
        assert west.brokers[0].metric('klamm_requests_total{api="OffsetFetch"}') < 50


def test_a_switch_that_the_primary_cannot_follow_is_given_up():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("orders")
        east.follow(west, "--forward")
        east.wait_for_topic("orders", lag_records=0)
        assert "needs a mirror of this cluster" in east.refusal("promote", "old", "--fence", "switch", "--hold", "2s")
        assert (west.write("orders", ["west"]), east.write("orders", ["east"])) == ([0], [1])
        eventually("the request is withdrawn", lambda: not west.settings("orders").get("klamm.mirror.successor"))


def test_a_switch_says_what_to_do_about_a_topic_that_the_primary_has_deleted():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        for topic in ["orders", "scratch"]:
            west.create(topic)
        east.follow(west, name="west")
        west.follow(east, "--skip-existing", name="east")
        east.wait_for_topic("scratch", "west", state="following")
        west.delete("scratch")
        east.wait_for_topic("scratch", "west", state="failing")
        assert "`klamm topic delete`" in east.refusal("promote", "west", "--fence", "switch")
        east.delete("scratch")
        east.promote("--fence", "switch", name="west")


def test_after_a_disaster_the_old_primary_is_fenced_and_resynced():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm(3)
        west.create("orders")
        west.write("orders", ["one", "two"])
        east.follow(west, name="west")
        west.commit("billing", "orders", 1)
        east.wait_for_copy(west, "orders")
        eventually("the offset is copied", lambda: east.committed("billing") == {"orders": 1})
        # Offsets are not capped while the mirror follows.
        west.commit("ahead", "orders", 4)
        eventually("the offset is copied", lambda: east.committed("ahead") == {"orders": 4})
        east.mirror("pause", "west")
        # A fetch that waits at the source could still bring the next records. A restart ends it.
        west.cluster.kill()
        west.brokers[0].start()
        west.write("orders", ["lost", "also lost"])
        west.cluster.kill()
        east.mirror("resume", "west")

        assert "continues at offset 2; it was last complete at" in east.mirror("promote", "west", "--force")
        assert east.write("orders", ["three"]) == [2]
        assert (east.committed("billing"), east.committed("ahead")) == ({"orders": 1}, {"orders": 2})
        west.brokers[0].start()
        east.wait_for_topic("orders", "west", fence="size", late_records=2)
        assert not isinstance(west.produce("orders", ["refused"])[0], int)

        west.follow(east, "--skip-existing", name="east")
        assert "has no topics" in west.refusal("promote", "east", "--fence", "switch")
        west.mirror("resync", "east", "orders", "--execute")
        east.write("orders", ["four"])
        west.wait_for_copy(east, "orders")
        saved = [(record.value, dict(record.headers)["klamm.offset"]) for record in west.records("orders.unmirrored")]
        assert saved == [(b"lost", b"2"), (b"also lost", b"3")]
        west.promote("--fence", "switch", name="east")
        assert west.write("orders", ["five"]) == [4]
        east.wait_for_copy(west, "orders")


def test_a_mirror_topic_has_a_table_and_is_recovered_paused():
    with Testbed() as bed:
        source, store = bed.klamm(), Directory(bed.directory)
        source.create("orders")
        source.write("orders", range(50))
        source.delete_records("orders", 50)
        source.write("orders", (f'{{"id": {number}}}' for number in range(100)))
        lost = bed.klamm(3, store.settings())
        lost.follow(
            source,
            "--set",
            "remote.storage.enable=true",
            "--set",
            "klamm.table.enable=true",
            "--set",
            "klamm.table.flush.ms=1000",
        )
        lost.cluster.wait_for_rows("orders", 150)
        lost.cluster.wait_until_archived("orders", 150)
        eventually(
            "the archive knows the mirror",
            lambda: any('"mirror"' in file.read_text() for file in store.directory.rglob("topics.json")),
        )
        lost.cluster.kill()
        source.write("orders", (f'{{"id": {number}}}' for number in range(100, 200)))

        new = bed.klamm(3, store.settings())
        new.cluster.klamm("recover")
        new.wait_for_topic("orders", state="paused")
        new.mirror("resume", "old")
        new.wait_for_copy(source, "orders")
        new.cluster.wait_for_rows("orders", 250)
        new.mirror("verify", "old")


def test_a_resync_saves_a_whole_partition_and_a_forced_promotion_ends_one_that_waits():
    with Testbed() as bed:
        source, klamm = bed.klamm(), bed.klamm()
        for topic in ["wider", "waiting"]:
            source.create(topic)
            klamm.create(topic, 2)
            klamm.write(topic, range(20), key=str)
        klamm.follow(source, "--skip-existing")
        klamm.mirror("resync", "old", "wider", "--execute")
        assert len(klamm.values("wider.unmirrored")) == 20

        producer = klamm.producer(transactional_id="open", transaction_timeout_ms=600_000)
        producer.init_transactions(60)
        producer.begin_transaction()
        klamm.write("waiting", ["holds up the resync"], producer=producer)
        bed.program("resync", binary(), "mirror", "resync", "old", "waiting", "--execute", "-b", klamm.addresses)
        klamm.wait_for_topic("waiting", state="resyncing")
        source.cluster.kill()
        klamm.mirror("promote", "old", "--force")
        klamm.write("waiting", ["own"])
        assert len(klamm.values("waiting")) == 21


def test_a_forced_promotion_ends_a_switch_whose_successor_is_lost():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("orders")
        west.write("orders", ["before"])
        east.follow(west, name="west")
        east.wait_for_copy(west, "orders")
        west.follow(east, "--skip-existing", "--no-acls", name="east")
        # East's first step of a switch. It is lost before the next one.
        west.configure("orders", "klamm.mirror.successor", f"{east.admin.list_topics(timeout=60).cluster_id} 1")
        west.wait_for_topic("orders", "east", state="yielding")
        east.cluster.kill()

        west.mirror("promote", "east", "orders", "--force", "--yes")
        assert not west.settings("orders").get("klamm.mirror.successor")
        assert west.write("orders", ["after"]) == [1]


def test_the_status_names_what_is_not_copied():
    with Testbed() as bed:
        regions = Regions(bed, 1, 1)
        west = regions.west
        east = regions.east
        password = bed.file("password", "correct horse")

        def configure(side):
            side.cluster.klamm("config", "set", "topic", "orders", *TABLE)
            side.cluster.klamm("config", "set", "broker", "default", "log.cleaner.backoff.ms=20000")
            side.cluster.klamm("user", "set", "alice", "--password-file", password)
            side.cluster.klamm("quota", "set", "--user", "alice", "request_percentage=50")

        west.create("orders")
        configure(west)
        east.follow(west, "--quotas")
        names = ["klamm.table.enable", "log.cleaner.backoff.ms", ": alice", "request_percentage of user=alice"]
        status = east.wait_for("all are named", lambda status: all(name in str(status["uncopied"]) for name in names))
        assert status["problems"] == []
        assert "users are not copied" in east.cluster.try_klamm("mirror", "status", "old").stderr

        configure(east)
        status = east.wait_for("only the last line is left", lambda status: len(status["uncopied"]) == 1)
        assert "are never copied" in status["uncopied"][0]
