"""deploy/acceptance: what it reports, and that it removes its own resources and no others."""

import re
import signal
import subprocess

from fake.calls import OPERATOR
from fake.services.ec2 import Volume
from fake.template import REGION
from runner.programs import DEPLOY
from unattended import UnattendedWorld
from world import CLUSTER, DEADLINE_SECONDS, FIRST_VERSION

REMOVAL = "Everything is removed"
CREATION = "The stacks are created"
PRICES = "AWS's responses pass the script's checks, and contain the instances' price"
ADMIN_PORTS = "The client cannot reach the brokers' admin ports"
ONLY_ON_ECS = {"The service stops one task at a time", "`deploy/cluster change` restarts no task after an upgrade"}


def test_a_run_on_ec2_passes_and_leaves_nothing():
    with UnattendedWorld() as world:
        world.finish_acceptance(world.start_acceptance(FIRST_VERSION, "--yes"), 0)
        assert _tried_without_passing(world) == dict.fromkeys(ONLY_ON_ECS, "not run")
        report = (world.report / "report.md").read_text()
        assert report.count("## Latency from another host") == 2 and "p99" in report, report
        assert not any(_inventory(world).values()), _inventory(world)
        assert list(world.cloud.keys.values()) == ["PendingDeletion"]
        assert not any("sasl.password" in path.read_text() for path in world.report.iterdir())


def test_a_run_on_ecs_reports_an_open_port_and_goes_on():
    with UnattendedWorld(admits_clients_to_admin_port=True) as world:
        world.finish_acceptance(world.start_acceptance(FIRST_VERSION, "Runtime=ecs", "--yes"), 1)
        assert _tried_without_passing(world) == {ADMIN_PORTS: "FAILED"}
        assert "is open to clients" in (world.report / "report.md").read_text()
        assert not any(_inventory(world).values()), _inventory(world)


def test_nothing_is_created_without_consent():
    with UnattendedWorld(launches=False) as world:
        world.build(FIRST_VERSION)
        words = [DEPLOY / "acceptance", FIRST_VERSION, "--report", world.directory / "report"]
        for answer, code in [("", 2), ("no\n", 1)]:
            done = subprocess.run(
                words,
                env=world.environment(OPERATOR),
                input=answer,
                text=True,
                capture_output=True,
                check=False,
                timeout=DEADLINE_SECONDS,
            )
            assert done.returncode == code and "nothing was created" in done.stderr, done.stderr
            assert re.search(r"Expected cost: about 3\.\d\d dollars\.\nType yes", done.stderr), done.stderr
        for arguments, code, message in [
            ([FIRST_VERSION, "--yes", "Domain=orders.example.com"], 2, "does not take Domain"),
            ([FIRST_VERSION, "--yes", "VolumeGiB=1"], 2, "nothing was created"),
            (["--remove", CLUSTER], 2, "not the cluster of an acceptance run"),
            (["--remove", "accept-0123456789"], 1, "nothing left of an acceptance run"),
        ]:
            assert message in world.script("acceptance", *arguments, caller=OPERATOR, code=code), arguments
        assert not any(_inventory(world).values()) and not (world.directory / "report").exists()


def test_after_a_failure_only_the_runs_own_resources_are_removed():
    with UnattendedWorld(launches=False) as world:
        before = _add_another_cluster(world)
        # The first fails the creation after four stacks, and the others all attempts of the removal.
        world.cloud.failures += [("s3", "PutObject"), *[("cloudformation", "DeleteStack")] * 3]
        printed = world.finish_acceptance(world.start_acceptance(FIRST_VERSION, "--yes"), 3)
        results = {check: result for check, result in world.results().items() if result != "not run"}
        assert results == {PRICES: "passed", CREATION: "FAILED", REMOVAL: "FAILED"}, results
        assert _inventory(world) != before

        cluster = re.search(r"NOT EVERYTHING IS REMOVED.* --remove (\S+)", printed)[1]
        world.script("acceptance", "--remove", cluster, caller=OPERATOR)
        assert _inventory(world) == before


def test_ctrl_c_removes_what_exists_and_a_second_one_does_not_stop_that():
    # A background job ignores SIGINT, and the script would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with UnattendedWorld(launches=False) as world:
        before = _add_another_cluster(world)
        process = world.start_acceptance(FIRST_VERSION, "--yes")
        # Without instances, this check would wait for a long time.
        for text in [CREATION, "Three instances boot"]:
            world.wait_until(f"the script has printed {text}", lambda text=text: text in process.log.read_text())
        process.send_signal(signal.SIGINT)
        world.wait_until("the removal has begun", lambda: REMOVAL in process.log.read_text())
        process.send_signal(signal.SIGINT)
        world.finish_acceptance(process, 130)
        results = {check: result for check, result in world.results().items() if result != "not run"}
        assert results == dict.fromkeys([PRICES, CREATION, REMOVAL], "passed"), results
        assert _inventory(world) == before


def _tried_without_passing(world):
    """The checks after the removal are those that the script never tries."""
    results = list(world.results().items())
    end = results.index((REMOVAL, "passed"))
    assert {result for _, result in results[end + 1 :]} == {"not run"}
    return {check: result for check, result in results[:end] if result != "passed"}


def _add_another_cluster(world):
    world.apply_stacks("ec2")
    world.cloud.volumes["vol-1"] = Volume("vol-1", f"{REGION}a", {"klamm:cluster": CLUSTER}, None, lag=0)
    return _inventory(world)


def _inventory(world):
    cloud = world.cloud
    kinds = ["stacks", "groups", "volumes", "buckets", "objects", "secrets", "parameters", "hosted_zones"]
    return {kind: set(getattr(cloud, kind)) for kind in [*kinds, "task_definitions"]} | {
        "instances": {name for name, machine in cloud.machines.items() if machine.state != "Terminated"},
        "keys": {name for name, state in cloud.keys.items() if state == "Enabled"},
    }
