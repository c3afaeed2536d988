"""All that writes and reads the topic `orders` during a failover: devices, a Java producer, and two groups."""

from typing import NamedTuple

from applications import Application, wait_for_all
from devices import start_devices

from runner.programs import eventually

RECORDS_PER_SECOND = 20
# The program of each group's member, and its arguments after the group.
MEMBERS = {"java": ["Reader", "classic"], "sarama": ["sarama-member"]}


class Line(NamedTuple):
    """A record that an application has written or read."""

    partition: int
    offset: int
    value: str


class Traffic:
    def __init__(self, bed, side):
        self._bed = bed
        # Each list also has the processes that have ended. The last one is running.
        self.producers = []
        self.groups = {group: [] for group in MEMBERS}
        self._start_applications(side)
        self.devices = start_devices(bed, "device", side)

    def move_to(self, side):
        """Restarts all clients with another address."""
        for application in self._running():
            application.stop()
        self._start_at(side)

    def fail_over_to(self, side):
        """Like `move_to`, but kills the applications, which would wait for their lost cluster."""
        for application in self._running():
            application.kill()
        self._start_at(side)

    def stop_writing(self):
        self.producers[-1].stop()
        for device in self.devices:
            device.stop()

    def written(self):
        """The values that their writers no longer keep."""
        from_devices = {value for device in self.devices for value in list(device.finished)}
        return from_devices | {line.value for line in lines_of(self.producers)}

    def read_by(self, group):
        """The records that a group has read, with repetitions."""
        return lines_of(self.groups[group])

    def progress(self):
        """A number for each running client, which grows while the client works."""
        applications = {"Java producer": self.producers[-1]}
        applications |= {f"group {group}": members[-1] for group, members in self.groups.items()}
        for application in applications.values():
            application.check_is_running()
        lines = {name: application.count() for name, application in applications.items()}
        return lines | {device.name: device.progress() for device in self.devices}

    def wait_for_progress(self):
        for name, count in self.progress().items():
            eventually(f"{name} continues", lambda name=name, count=count: self.progress()[name] > count + 20)

    def wait_until_read(self, values):
        for group in self.groups:
            wait_for_all(f"the group {group}", values, lambda group=group: (line.value for line in self.read_by(group)))

    def _running(self):
        return [self.producers[-1], *(members[-1] for members in self.groups.values())]

    def _start_at(self, side):
        self._start_applications(side)
        for device in self.devices:
            device.move_to(side)

    def _start_applications(self, side):
        for group, (kind, *arguments) in MEMBERS.items():
            self.groups[group].append(Application(self._bed, kind, side, "orders", group, *arguments))
        name = f"java-{len(self.producers)}"
        self.producers.append(Application(self._bed, "Writer", side, "orders", name, RECORDS_PER_SECOND))


def lines_of(applications):
    words = (line.split() for application in applications for line in application.seen())
    return [Line(int(partition), int(offset), value) for partition, offset, value in words]
