"""Push delivery follows its topic to the standby, and back."""

import collections
import json
import secrets

from endpoint import Endpoint
from regions import wait_for_subscription
from testbed import Testbed

from runner.programs import eventually


def pair(bed, size, has_common_secret):
    settings = {"klamm.push.allow": "127.0.0.1"}
    if has_common_secret:
        settings["klamm.cluster.secret"] = secrets.token_hex()
    west, east = bed.klamm(1, settings), bed.klamm(size, settings)
    west.create("orders")
    # These records are older than the subscription, and are never delivered.
    west.write("orders", range(-10, 0))
    return west, east


def mirror_each_other(west, east):
    east.follow(west, "--forward", name="west")
    west.follow(east, "--forward", "--skip-existing", name="east")


def subscribe(side, endpoint):
    """Returns the signing secret."""
    options = ["--topic", "orders", "--to", endpoint.url, "--header", "X-Api-Key: key", "--output", "json"]
    # With these, the subscription is too long for one text of Kafka's protocol.
    options += [f"--header=X-Long-{number}: {'x' * 8000}" for number in range(4)]
    return json.loads(side.cluster.klamm("push", "create", "billing", *options))["secret"]


def test_planned_switches_move_a_subscription_without_repeating_a_record():
    with Testbed() as bed, Endpoint() as endpoint:
        west, east = pair(bed, 3, has_common_secret=True)
        secret = subscribe(west, endpoint)
        mirror_each_other(west, east)
        wait_for_subscription(east, "billing", "standby")
        assert "change it on the primary" in east.cluster.try_klamm("push", "pause", "billing").stderr
        assert subscribe(east, endpoint) == secret

        for turn, (old, new, name) in enumerate([(west, east, "west"), (east, west, "east")]):
            first = turn * 200
            old.write("orders", range(first, first + 100), key=str)
            endpoint.wait_for(range(first + 100))
            endpoint.is_down = True
            old.write("orders", range(first + 100, first + 200), key=str)
            new.promote("--fence", "switch", name=name)
            wait_for_subscription(old, "billing", "standby")
            endpoint.is_down = False
            endpoint.wait_for(range(first + 200))
        assert sorted(call.value for call in endpoint.calls) == list(range(400))
        assert len({call.id.split(":")[0] for call in endpoint.calls}) == 1
        assert {call.key for call in endpoint.calls} == {"key"}

        west.cluster.klamm("push", "delete", "billing")
        wait_for_subscription(east, "billing", None)


def check_disaster_and_return(has_common_secret):
    with Testbed() as bed, Endpoint() as endpoint:
        west, east = pair(bed, 1, has_common_secret)
        subscribe(west, endpoint)
        mirror_each_other(west, east)
        west.write("orders", range(100), key=str)
        endpoint.wait_for(range(100))
        endpoint.is_down = True
        west.write("orders", range(100, 200), key=str)
        east.wait_for_copy(west, "orders")
        eventually("the offset is copied", lambda: east.committed("klamm.push.billing") == {"orders": 110})
        if has_common_secret:
            wait_for_subscription(east, "billing", "standby")
        else:
            east.wait_for("the status names it", lambda status: "billing is not copied" in str(status), "west")
        west.cluster.kill()

        endpoint.is_down = False
        east.mirror("promote", "west", "--force")
        if not has_common_secret:
            subscribe(east, endpoint)
        east.write("orders", range(200, 300), key=str)
        endpoint.wait_for(range(300))
        eventually("all is committed", lambda: east.committed("klamm.push.billing") == {"orders": 310})

        west.brokers[0].start()
        resync = ["mirror", "resync", "east", "orders", "--execute"]
        eventually("the resync is done", lambda: west.cluster.try_klamm(*resync).returncode == 0)
        west.wait_for_copy(east, "orders")
        west.promote("--fence", "switch", name="east")
        if not has_common_secret:
            east.cluster.klamm("push", "pause", "billing")
        west.write("orders", [300], key=str)
        endpoint.wait_for(range(301))

        # Only the backlog that west had when it was lost can come twice.
        counts = collections.Counter(call.value for call in endpoint.calls)
        assert min(counts) == 0 and all(value in range(100, 200) for value in counts if counts[value] > 1), counts
        assert len({call.id for call in endpoint.calls}) == 301


def test_a_copied_subscription_delivers_the_backlog_after_a_disaster_and_returns():
    check_disaster_and_return(has_common_secret=True)


def test_a_subscription_that_is_created_again_delivers_the_backlog_after_a_disaster_and_returns():
    check_disaster_and_return(has_common_secret=False)
