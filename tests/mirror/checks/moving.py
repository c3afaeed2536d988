"""Applications move from Apache Kafka to three Klamm brokers."""

import concurrent.futures
import contextlib
import itertools
import json

from applications import Application, audit, wait_until_read
from kafkas import JAVA
from testbed import Testbed

from harness import install
from runner.programs import eventually


class Move:
    """Two producers and a group of two members, which are restarted one after the other."""

    def __init__(self, bed, source, rate, protocol):
        self.bed, self.rate, self.protocol = bed, rate, protocol
        self.writers, self.readers = [], []
        source.create("orders", 6)
        self.writing = [self.write(kind, source) for kind in ["Writer", "writer.py"]]
        self.reading = [self.read(source) for _ in range(2)]
        self.wait_for_progress()

    def write(self, kind, side):
        self.writers.append(Application(self.bed, kind, side, "orders", f"writer{len(self.writers)}", self.rate))
        return self.writers[-1]

    def read(self, side):
        self.readers.append(Application(self.bed, "Reader", side, "orders", "billing", self.protocol))
        return self.readers[-1]

    def wait_for_progress(self):
        for application in self.writing + self.reading:
            application.wait_for_progress()

    def move_writers(self, side):
        for number, kind in enumerate(["Writer", "writer.py"]):
            self.writing[number].stop()
            self.writing[number] = self.write(kind, side).wait_for_progress()

    def move_readers(self, klamm):
        self.reading[0].stop()
        self.reading[0] = self.read(klamm)
        klamm.wait_for(
            "the new member waits",
            lambda status: any("members at the source" in (one["reason"] or "") for one in status["groups"]),
        )
        self.reading[1].wait_for_progress().stop()
        self.reading[1] = self.read(klamm)
        self.wait_for_progress()

    def end(self):
        for writer in self.writing:
            writer.stop()
        wait_until_read(self.writers, self.readers)
        for reader in self.reading:
            reader.stop()
        return audit(self.writers, self.readers)


def test_a_move_and_its_way_back_lose_and_repeat_nothing_although_brokers_are_killed():
    with Testbed() as bed, concurrent.futures.ThreadPoolExecutor() as pool:
        kafka, klamm = bed.kafka(size=3), bed.klamm(3)
        turns = itertools.count()

        def is_whole(side):
            partitions = [
                one for topic in side.admin.list_topics(timeout=60).topics.values() for one in topic.partitions.values()
            ]
            return all(len(one.isrs) == 3 for one in partitions)

        @contextlib.contextmanager
        def kills(topic_state=None):
            """Kills a broker on each side while the step runs. The one of Klamm is the controller every other time."""
            turn = next(turns)
            controller = klamm.admin.list_topics(timeout=60).controller_id
            port = klamm.admin.list_topics(timeout=60).brokers[controller].port
            victim = next(
                broker for broker in klamm.brokers if (broker.port == port) == (turn % 2 == 0 or bool(topic_state))
            )

            def kill():
                if topic_state:
                    klamm.wait_for("the command has begun", lambda status: status["topics"][0]["state"] in topic_state)
                victim.kill()
                kafka.brokers[turn % 3].kill()
                victim.start()
                kafka.brokers[turn % 3].start()

            killing = pool.submit(kill)
            yield
            killing.result()
            eventually("all replicas are back", lambda: is_whole(kafka) and is_whole(klamm))

        def repeat(*words):
            eventually(f"{words} succeeds", lambda: klamm.cluster.try_klamm("mirror", *words).returncode == 0)

        move = Move(bed, kafka, 1000, "classic")
        klamm.follow(kafka, "--forward")
        with kills():
            klamm.wait_for_topic("orders", obstacles="producers have written at the source")
        assert (
            "groups still read at the source: billing"
            in klamm.wait_for_topic("orders", obstacles="billing")["obstacles"]
        )
        with kills():
            move.move_readers(klamm)
        with kills():
            move.move_writers(klamm)
        with kills(["promoting", "promoted"]):
            klamm.promote()
        with kills():
            move.wait_for_progress()
        repeat("verify", "old")
        with kills(["reverting", "following"]):
            repeat("revert", "old")
        with kills():
            move.move_writers(kafka)
        for reader in move.reading:
            reader.stop()
        repeat("revert", "old", "--group", "billing")
        move.reading = [move.read(kafka)]
        move.wait_for_progress()
        count = move.end()
        klamm.wait_for_copy(kafka, "orders")
        repeat("verify", "old")
        return f"{count} records"


def test_clients_at_full_speed_are_forwarded_and_promoted():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm(3)
        move = Move(bed, kafka, 500, "consumer")
        klamm.follow(kafka, "--forward")
        move.move_readers(klamm)
        move.rate = 0
        move.move_writers(klamm)
        klamm.promote()
        move.wait_for_progress()
        count = move.end()
        klamm.mirror("verify", "old")
        return f"{count} records"


def test_streams_keeps_its_state():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm(3)
        # The same application as in the tests of the archive, without its archive.
        program = bed.path("streams") / "Totals.java"
        program.parent.mkdir()
        program.write_text(
            install.STREAMS_APPLICATION.read_text().replace('storage.enable", "true"', 'storage.enable", "false"')
        )

        def count(side, values, expected):
            side.write("orders", values, key=lambda value: str(value % 100))
            streams = bed.program(
                "streams", *JAVA, "-cp", install.kafka_jars("streams"), program, side.addresses, bed.path("state")
            )

            def totals():
                return {record.key: json.loads(record.value) for record in side.records("totals")}

            eventually("Streams has counted", lambda: len(found := totals()) == 100 and min(found.values()) >= expected)
            streams.stop()
            assert set(totals().values()) == {expected}

        kafka.create("orders", 2)
        kafka.create("totals")
        count(kafka, range(3000), 30)
        klamm.follow(kafka)
        # Streams leaves its group only when the session has ended.
        klamm.wait_for("the group is known", lambda status: status["groups"])
        klamm.promote()
        count(klamm, range(1000), 40)
