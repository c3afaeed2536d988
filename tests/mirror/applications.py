"""Producers and consumers that run as processes, and the audit of what they have seen."""

import collections
import sys

from kafkas import HERE, JAVA, classes

from harness.install import go_client, kafka_jars
from runner.programs import eventually


def command(kind):
    if kind == "sarama-member":
        return [go_client(kind)]
    if kind.endswith(".py"):
        return [sys.executable, HERE / "clients" / kind]
    return [*JAVA, "-cp", f"{kafka_jars('tools')}:{classes()}", kind]


class Application:
    """A process that writes a line with partition, offset and value for each record."""

    def __init__(self, bed, kind, side, topic, *arguments):
        self.lines = bed.path(f"{kind}.lines")
        self.lines.touch()
        self._process = bed.program(kind, *command(kind), side.addresses, topic, self.lines, *arguments)

    def wait_for_progress(self):
        size = self.lines.stat().st_size
        eventually(f"{self.lines} grows", lambda: self.lines.stat().st_size > size)
        return self

    def stop(self):
        self.check_is_running()
        self._process.stop()

    def kill(self):
        """The process may have ended already: Sarama gives up when it reaches no broker."""
        self._process.kill()

    def check_is_running(self):
        assert self._process.is_running(), f"see {self._process.log}"

    def count(self):
        return self.lines.read_bytes().count(b"\n")

    def seen(self):
        lines = self.lines.read_text().split("\n")[:-1]
        assert not (errors := [line for line in lines if line.startswith("error")]), f"{self.lines}: {errors[0]}"
        return lines


def wait_for_all(receiver, values, received):
    """Waits until the function `received` returns all these values."""
    missing = set(values)

    def has_all():
        missing.difference_update(received())
        return not missing

    try:
        eventually(f"{receiver} has all records", has_all)
    except AssertionError as error:
        error.add_note(f"it lacks {len(missing)}, such as {sorted(missing)[:10]}")
        raise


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
