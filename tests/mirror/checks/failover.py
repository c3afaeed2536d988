"""Follows docs/standby.md with a whole pipeline: devices, a producer, groups, push delivery, schemas and tables."""

import collections

from devices import start_devices
from endpoint import Endpoint
from regions import TABLE, Manual, Regions, ask_registry, wait_for_subscription
from testbed import Testbed
from traffic import Traffic

from harness.duck import Duck
from runner.programs import eventually

# The default of `--concurrency`.
CALLS_IN_FLIGHT_MAX = 16
# Long enough for a switch to find calls in flight.
CALL_SECONDS = 0.03
TOPICS = ["orders", "_schemas"]


def test_a_pipeline_survives_each_step_of_the_manual():
    with Testbed() as bed, Endpoint(bytes.decode, CALL_SECONDS) as endpoint:
        drill = Drill(bed, endpoint)
        drill.switch_and_switch_back()
        report = drill.check_switches()
        drill.lose_west()
        drill.return_to_west()
        return f"{report}; {drill.check_return()}"


class Drill:
    def __init__(self, bed, endpoint):
        self.bed = bed
        self.endpoint = endpoint
        self.manual = Manual.read()
        self.regions = Regions(bed, 3, 3)
        self.west = self.regions.west
        self.east = self.regions.east
        self.schemas = {}
        # Devices that nobody sends to east until west has refused them.
        self.forgotten = []
        # The records up to the end of the planned switches, and how often each reader has got them.
        self.early_records = []
        self.early_counts = {}
        self.set_up()
        self.traffic = Traffic(bed, self.west)
        self.wait_for_pipeline()

    def set_up(self):
        self.west.create("orders", 3)
        self.register(self.west, "before")
        self.regions.run(self.manual.mirror)
        self.regions.run(self.manual.mirror_back)
        self.regions.run(self.manual.subscribe.replace("https://billing.example.com/orders", self.endpoint.url))
        self.regions.run(self.manual.show_subscription)
        self.wait_for_standby(self.east, "west")
        for side in [self.west, self.east]:
            side.cluster.klamm("config", "set", "topic", "orders", *TABLE)
        # A subscription starts at the end of the topic.
        wait_for_subscription(self.west, "billing", "running")

    def switch_and_switch_back(self):
        self.switch(self.manual.switch, self.east, self.west, "east")
        self.switch(self.manual.switch_back, self.west, self.east, "west")

    def switch(self, command, primary, standby, mirror):
        """The clients first keep running at the old primary, and then move."""
        self.regions.run(command)
        self.wait_for_standby(standby, mirror)
        self.wait_for_pipeline()
        self.traffic.move_to(primary)
        self.wait_for_pipeline()

    def check_switches(self):
        self.wait_until_received(self.traffic.written())
        self.early_records = self.west.records("orders")
        self.wait_until_received(record.value.decode() for record in self.early_records)
        self.check_ids()
        self.early_counts = self.count_early_records()
        repeats = {reader: count - len(self.early_records) for reader, count in self.early_counts.items()}
        calls = repeats.pop("endpoint")
        assert calls <= 2 * CALLS_IN_FLIGHT_MAX, f"{calls} calls were repeated"
        assert not any(repeats.values()), f"groups have read records again: {repeats}"
        return f"two switches repeated {calls} of {len(self.early_records)} calls"

    def lose_west(self):
        self.forgotten = start_devices(self.bed, "forgotten", self.west)
        for group in [*self.traffic.groups, "klamm.push.billing"]:
            eventually(f"east has the offsets of {group}", lambda group=group: self.has_passed_early_records(group))
        # The last records exist only on west, and its readers' offsets are beyond the end of the copy.
        self.east.cluster.kill()
        self.wait_for_pipeline()
        self.west.cluster.kill()
        start(self.east)

        self.regions.run(self.manual.force)
        self.traffic.fail_over_to(self.east)
        self.wait_for_pipeline()
        self.register(self.east, "meanwhile")
        self.check_schemas(self.east)

    def return_to_west(self):
        start(self.west)
        self.east.wait_for_topic("orders", "west", fence="size")
        for device in self.forgotten:
            count = device.refusals()
            eventually(f"{device.name} is refused", lambda device=device, count=count: device.refusals() > count)
            device.move_to(self.east)
        self.traffic.devices += self.forgotten

        for command in [self.manual.resync, self.manual.switch_after_resync]:
            for topic in TOPICS:
                self.regions.run(command.replace("orders", topic))
        self.wait_for_standby(self.east, "west")
        self.wait_for_pipeline()
        self.traffic.move_to(self.west)
        self.wait_for_pipeline()

    def check_return(self):
        self.traffic.stop_writing()
        saved = set(self.west.values("orders.unmirrored"))
        assert saved, "the clusters have not diverged"
        # This also waits until the bridges have sent their last messages.
        self.wait_until_received(self.traffic.written() - saved)
        self.east.wait_for_copy(self.west, *TOPICS)
        values = self.west.values("orders")
        lost = self.traffic.written() - saved - set(values)
        assert not lost, f"{len(lost)} records are in neither topic, such as {sorted(lost)[:10]}"
        self.wait_until_received(values)
        self.check_ids()
        assert self.count_early_records() == self.early_counts, "a reader has gone back beyond its copied offsets"

        self.register(self.west, "after")
        for side in [self.west, self.east]:
            self.check_schemas(side)
            self.check_table(side)
            side.cluster.klamm("archive", "verify", "orders")
        return f"{len(values)} records at the end, and {len(saved)} in orders.unmirrored"

    def wait_for_standby(self, side, mirror):
        for topic in TOPICS:
            side.wait_for_topic(topic, mirror, state="following")
        wait_for_subscription(side, "billing", "standby")

    def wait_for_pipeline(self):
        """Waits until all clients work, and a new record of each device has reached all readers."""
        self.traffic.wait_for_progress()
        self.wait_until_received([list(device.finished)[-1] for device in self.traffic.devices])

    def wait_until_received(self, values):
        values = set(values)
        self.endpoint.wait_for(values)
        self.traffic.wait_until_read(values)

    def has_passed_early_records(self, group):
        offsets = self.east.offsets(group, "orders")
        return all(offsets.get(record.partition, 0) > record.offset for record in self.early_records)

    def count_early_records(self):
        """Counts by offset, because a value that a device has sent twice is two records."""
        early = {(record.partition, record.offset) for record in self.early_records}
        counts = {"endpoint": sum((call.partition, call.offset) in early for call in list(self.endpoint.calls))}
        for group in self.traffic.groups:
            counts[group] = sum((read.partition, read.offset) in early for read in self.traffic.read_by(group))
        return counts

    def check_ids(self):
        """A receiver that drops calls with a known id gets each record once."""
        calls = {(call.id, (call.partition, call.offset, call.value)) for call in list(self.endpoint.calls)}
        assert len({call_id for call_id, _ in calls}) == len(calls), "different records have the same id"
        assert len({record for _, record in calls}) == len(calls), "a record has two ids"

    def register(self, side, name):
        schema = f'{{"type":"fixed","name":"{name}","size":1}}'
        self.schemas[name] = ask_registry(side, f"/subjects/{name}/versions", {"schema": schema})["id"]

    def check_schemas(self, side):
        for name, number in self.schemas.items():
            assert f'"{name}"' in ask_registry(side, f"/schemas/ids/{number}")["schema"]

    def check_table(self, side):
        records = collections.Counter(
            (record.partition, record.offset, record.value) for record in side.records("orders")
        )
        side.cluster.wait_for_rows("orders", records.total())
        table = Duck(side.cluster, self.regions.stores[side], "orders")
        rows = collections.Counter(table.rows("SELECT kafka_partition, kafka_offset, value FROM {table}"))
        assert rows == records, f"missing: {list(records - rows)[:5]}; not in the topic: {list(rows - records)[:5]}"


def start(side):
    for broker in side.brokers:
        broker.start()
