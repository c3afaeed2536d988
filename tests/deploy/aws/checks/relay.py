"""The relay's bucket: real brokers use it with the permissions of the templates, and older releases still start."""

from runner.programs import ROOT, run
from world import CLUSTER, FIRST_VERSION, RECORDS, World

BUCKET = f"klamm-{CLUSTER}-archive-relaybucket"
# The last commit without the relay, and a release that stands for it.
OLD_COMMIT = "3625c78e"
OLD_VERSION = "0.9.0"


def test_services_use_the_relay_and_its_bucket_is_deleted_with_the_archive():
    with World() as world:
        _check_relay(world, _start(world, "ec2"))
        world.cloud.objects[f"{BUCKET}/relay/left-behind"] = b""
        world.operate("delete", "--archive", "--yes")
        assert not (world.cloud.stacks or world.cloud.buckets or world.cloud.parameters)


def test_tasks_use_the_relay():
    with World() as world:
        _check_relay(world, _start(world, "ecs"))


def test_services_get_the_setting_only_if_stacks_and_release_have_the_relay():
    with World() as world:
        machines = world.start_cluster(
            template=lambda name: run("git", "show", f"{OLD_COMMIT}:deploy/{name}.yaml", cwd=ROOT)
        )
        assert _urls(machines) == {None}
        world.operate("change")
        _publish_old_release(world)
        world.script("roll", CLUSTER, OLD_VERSION)
        assert _urls(machines) == {None}
        world.script("roll", CLUSTER, FIRST_VERSION)
        assert _urls(machines) == {f"s3://{BUCKET}"}
        world.check_cluster(*machines)


def test_tasks_get_the_setting_only_when_no_older_image_can_start():
    with World() as world:
        machines = world.start_cluster("ecs")
        assert _urls(machines) == {f"s3://{BUCKET}"}
        _publish_old_release(world)
        world.script("roll", CLUSTER, OLD_VERSION)
        assert _urls(machines) == {None}
        assert "roll once more" in world.script("roll", CLUSTER, FIRST_VERSION)
        assert _urls(machines) == {None}
        world.script("roll", CLUSTER, FIRST_VERSION)
        assert _urls(machines) == {f"s3://{BUCKET}"}
        world.check_cluster(*machines)


def _start(world, runtime):
    world.apply_stacks(runtime)
    world.set_settings("klamm.relay.min.bytes=0", "klamm.relay.timeout.ms=10000")
    machines = [world.launch(zone) for zone in "abc"]
    world.wait_for_state("InService", *machines)
    return machines


def _check_relay(world, machines):
    """The fake fails the check if the policies lack a permission for any request."""
    first = machines[0]
    world.klamm(first, "topic", "create", "relayed", "--config", "klamm.relay=all", "--timeout", "2m")
    lines = "\n".join(RECORDS) + "\n"

    def are_records_relayed():
        world.klamm(first, "produce", "relayed", "--timeout", "2m", stdin=lines)
        # A probe is much smaller.
        return world.cloud.largest_reads.get(BUCKET, 0) > len(lines)

    world.wait_until("a follower has read records from the bucket", are_records_relayed)
    world.wait_until("the bucket is empty", lambda: not any(BUCKET in path for path in list(world.cloud.objects)))


def _publish_old_release(world):
    """Its `klamm settings` lacks the relay, and its broker does not start with the relay's setting."""
    command = world.tools / "klamm"
    current = command.with_name("klamm-current")
    current.hardlink_to(command)
    switch = command.with_name("klamm-switch")
    switch.write_text(f"""#!/bin/bash
[[ $1 == settings && $(rpm --query klamm) == {OLD_VERSION} ]] || exec "{current}" "$@"
"{current}" settings | grep --invert-match --fixed-strings klamm.relay
""")
    switch.chmod(0o755)
    switch.replace(command)
    world.crashes = lambda machine, version: version == OLD_VERSION and "klamm.relay.url" in machine.settings()
    world.publish(OLD_VERSION)


def _urls(machines):
    return {machine.settings().get("klamm.relay.url") for machine in machines}
