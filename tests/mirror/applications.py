"""Producers and consumers that run as processes, and the audit of what they have seen."""

import collections
import sys

from kafkas import HERE, JAVA, classes

from harness.install import kafka_jars
from runner.programs import eventually


class Application:
    """A process that writes a line with partition, offset and value for each record."""

    def __init__(self, bed, kind, side, topic, *arguments):
        self.lines = bed.path(f"{kind}.lines")
        self.lines.touch()
        java = [*JAVA, "-cp", f"{kafka_jars('tools')}:{classes()}", kind]
        program = [sys.executable, HERE / "clients" / kind] if kind.endswith(".py") else java
        self._process = bed.program(kind, *program, side.addresses, topic, self.lines, *arguments)

    def wait_for_progress(self):
        size = self.lines.stat().st_size
        eventually(f"{self.lines} grows", lambda: self.lines.stat().st_size > size)
        return self

    def stop(self):
        assert self._process.is_running(), f"see {self._process.log}"
        self._process.stop()

    def seen(self):
        lines = self.lines.read_text().split("\n")[:-1]
        assert not (errors := [line for line in lines if line.startswith("error")]), f"{self.lines}: {errors[0]}"
        return lines


def wait_until_read(writers, readers):
    count = sum(len(writer.seen()) for writer in writers)
    eventually("all records are read", lambda: sum(len(reader.seen()) for reader in readers) >= count)


def audit(writers, readers):
    """Checks that each acknowledged record was consumed once, in order, at its acknowledged offset."""
    acknowledged = collections.Counter(line for writer in writers for line in writer.seen())
    consumed = collections.Counter(line for reader in readers for line in reader.seen())
    lost, extra = acknowledged - consumed, consumed - acknowledged
    assert not lost and not extra, (
        f"lost {len(lost)}, such as {list(lost)[:3]}; repeated or unknown {len(extra)}, such as {list(extra)[:3]}"
    )
    last = {}
    for partition, _, value in sorted(
        (int(partition), int(offset), value) for partition, offset, value in map(str.split, consumed)
    ):
        writer, number = value.split(":")
        assert int(number) > last.get((partition, writer), -1), f"{value} is out of order in partition {partition}"
        last[partition, writer] = int(number)
    return len(consumed)
