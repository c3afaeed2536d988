"""A primary and its standby are upgraded from the last release that did not copy subscriptions."""

import json

from endpoint import Endpoint
from regions import Regions, wait_for_subscription
from testbed import Testbed

from harness.release import released_binary
from runner.programs import binary, eventually

RELEASE = "e9dd85ba"
STEP = 50


class Feed:
    """A topic with a subscription of the same name, and the clusters in their current roles."""

    def __init__(self, bed, topic, primary, standby):
        self.topic = topic
        self.primary = primary
        self.standby = standby
        self.endpoint = bed.enter_context(Endpoint())
        self.count = 0

    def write(self):
        """Writes to both clusters, and waits until the standby has the records and a group's new offset."""
        for side in [self.primary, self.standby]:
            side.write(self.topic, range(self.count, self.count + STEP), key=str)
            self.count += STEP
        self.standby.wait_for_copy(self.primary, self.topic)
        group = f"{self.topic}-{self.count}"
        self.primary.commit(group, self.topic, self.count)
        eventually("the offset is copied", lambda: self.standby.offsets(group, self.topic) == {0: self.count})

    def wait_until_delivered(self):
        self.endpoint.wait_for(range(self.count))
        group = f"klamm.push.{self.topic}"
        eventually("all is committed", lambda: self.primary.offsets(group, self.topic) == {0: self.count})

    def switch(self, names):
        self.standby.promote(self.topic, "--fence", "switch", name=names[self.primary])
        self.primary.wait_for_topic(self.topic, names[self.standby], state="following")
        self.primary, self.standby = self.standby, self.primary

    def check_calls(self):
        """Each record has arrived once, with the id that the old release would give it."""
        topic_id = self.endpoint.calls[0].id.split(":")[0]
        expected = [
            (int(record.value), f"{topic_id}:{record.partition}:{record.offset}:{record.timestamp[1]}")
            for record in self.primary.records(self.topic)
        ]
        assert sorted((call.value, call.id) for call in self.endpoint.calls) == sorted(expected)


def upgrade(side):
    """The rolling restart of docs/upgrading.md."""
    side.cluster.program = binary()
    for broker in side.brokers:
        side.cluster.klamm("cluster", "health", "--wait", "2m")
        broker.process.stop()
        broker.program = binary()
        broker.start()
    side.cluster.klamm("cluster", "health", "--wait", "2m")


def finalize(side):
    def level():
        return json.loads(side.cluster.klamm("cluster", "status", "--output", "json"))["levels"]["finalized"]

    old_level = level()
    side.cluster.klamm("cluster", "version", "--finalize")
    eventually("the level has risen", lambda: level() > old_level)


def test_mirrors_and_subscriptions_continue_after_an_upgrade():
    with Testbed() as bed:
        regions = Regions(bed, 3, 1, program=released_binary(RELEASE))
        west = regions.west
        east = regions.east
        names = {west: "west", east: "east"}
        orders = Feed(bed, "orders", west, east)
        payments = Feed(bed, "payments", west, east)
        feeds = [orders, payments]
        for feed in feeds:
            west.create(feed.topic)
        east.follow(west, "--forward", name="west")
        west.follow(east, "--forward", "--skip-existing", name="east")
        # Both mirrors now copy. The ids of this topic's records contain the id that the old release gave the copy.
        payments.switch(names)
        for feed in feeds:
            options = ["--topic", feed.topic, "--to", feed.endpoint.url]
            feed.primary.cluster.klamm("push", "create", feed.topic, *options)
            wait_for_subscription(feed.primary, feed.topic, "running")
            feed.write()
            feed.wait_until_delivered()
            feed.check_calls()
            # From here on, the subscription has a backlog.
            feed.endpoint.is_down = True
            feed.write()

        for side in [east, west]:
            for step in [upgrade, finalize]:
                step(side)
                for feed in feeds:
                    feed.write()

        for feed in feeds:
            feed.endpoint.is_down = False
        for feed in feeds:
            feed.wait_until_delivered()
            wait_for_subscription(feed.standby, feed.topic, "standby")
            feed.switch(names)
            feed.write()
            feed.wait_until_delivered()
            feed.check_calls()
