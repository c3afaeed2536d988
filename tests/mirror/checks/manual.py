"""The commands of the manual work as they are written."""

import re
import shlex

from testbed import Testbed

from runner.programs import ROOT, attempt, binary, eventually


def commands(page):
    blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.DOTALL | re.MULTILINE)
    return [line for block in blocks for line in block.splitlines()]


def repeat(line, folder, codes=(0,), **variables):
    """Runs a command until the topics are ready for it."""
    program, *words = shlex.split(line)
    assert program == "klamm"
    eventually(line, lambda: attempt(binary(), *words, cwd=folder, **variables).returncode in codes)


def test_moving_from_kafka():
    with Testbed() as bed:
        kafka, klamm = bed.kafka(), bed.klamm(3)
        (bed.directory / "old.properties").write_text(f"bootstrap.servers={kafka.addresses}\n")
        for topic in ["orders", "payments"]:
            kafka.create(topic)
            kafka.write(topic, range(10))
        kafka.commit("billing", "orders", 3)
        for line in commands("migration.md"):
            if "revert old orders" in line:
                klamm.write("orders", ["own"])
                klamm.commit("billing", "orders", 11)
            repeat(line, bed.directory, (0, 4) if "migrate check" in line else (0,), KLAMM_BOOTSTRAP=klamm.addresses)
        assert kafka.records("orders") == klamm.records("orders") and kafka.committed("billing") == {"orders": 11}
        assert klamm.write("orders", ["the end"]) == [11]


def test_a_standby_cluster():
    with Testbed() as bed:
        west, east = bed.klamm(), bed.klamm()
        west.create("orders")
        west.write("orders", ["first"])
        create, create_back, switch, force, *returning = [
            line.replace("west:9092", west.addresses).replace("east:9092", east.addresses)
            for line in commands("standby.md")
        ]
        for line in [create, create_back, switch, returning[-1]]:
            repeat(line, bed.directory)
        east.wait_for_topic("orders", "west", state="following")
        west.cluster.kill()
        repeat(force, bed.directory)
        east.write("orders", ["second"])
        west.brokers[0].start()
        for line in returning:
            repeat(line, bed.directory)
        west.write("orders", ["third"])
        eventually(
            "both have all records",
            lambda: east.values("orders") == west.values("orders") == ["first", "second", "third"],
        )
