"""The commands of docs/migration.md work as they are written."""

from manuals import commands, repeat
from testbed import Testbed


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
