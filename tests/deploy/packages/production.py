"""Three machines with the package become a secured cluster, with only the commands that `klamm secure init` prints."""

import contextlib
import json
import shlex

from built import current
from machine import booted, connect
from runner.programs import eventually

HOSTS = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
OPERATOR = "192.0.2.9"


def test_ten_commands_give_a_cluster_that_passes_the_check():
    with contextlib.ExitStack() as stack:
        machines = {address: stack.enter_context(booted()) for address in [OPERATOR, *HOSTS]}
        connect(machines)
        for machine in machines.values():
            machine.run("dpkg", "--install", machine.upload(current().deb))
        operator = machines[OPERATOR]

        init = f"klamm secure init --packages --brokers {','.join(HOSTS)} --racks a,b,c"
        printed = [line.strip() for line in shell(operator, init).splitlines() if line.startswith("  ")]
        assert len([init, *printed]) == 10, printed
        for line in printed:
            follow(machines, line)
        shell(operator, "klamm topic create orders && echo hello | klamm produce orders")
        assert shell(operator, "klamm consume orders --exit-at-end") == "hello\n"
        assert shell(operator, "klamm schema list --output json") == ""

        check_faults_are_found(operator, machines[HOSTS[2]])
        check_profile_never_reaches_local_broker(operator, [machines[host] for host in HOSTS])


def check_faults_are_found(operator, broker):
    def wait_for(point, verdict):
        def is_found():
            check = json.loads(shell(operator, "klamm cluster check --output json || true"))
            return any((result["point"], result["verdict"]) == (point, verdict) for result in check["results"])

        eventually(f"{point}: {verdict}", is_found)

    wait_for("logins", "pass")
    shell(operator, "klamm acl add --user '*' --topic orders --allow read")
    wait_for("logins", "warn")

    shell(operator, "klamm config set topic orders retention.ms=-1 && seq 500000 | klamm produce orders")
    wait_for("retention", "warn")

    broker.run("systemctl", "stop", "klamm")
    wait_for("health", "fail")
    wait_for("encryption", "unknown")


def check_profile_never_reaches_local_broker(operator, brokers):
    for broker in brokers:
        broker.run("systemctl", "stop", "klamm")
    operator.run("systemctl", "start", "klamm")
    operator.get("/health/ready")
    assert shell(operator, "klamm cluster status --timeout 2s >/dev/null; echo $?") == "3\n"


def follow(machines, line):
    """Runs a printed command. The machines have neither SSH nor sudo, so their effects are imitated."""
    operator = machines[OPERATOR]
    match shlex.split(line):
        case ["scp", "-pr", folder, target]:
            host, name = target.split(":")
            packed = shell(operator, f"tar --create --directory {folder} . | base64")
            shell(machines[host], f"mkdir {name} && base64 --decode | tar --extract --directory {name}", packed)
        case ["ssh", "-t", host, command]:
            assert "The broker is starting" in shell(machines[host], command.removeprefix("sudo "))
        case _:
            shell(operator, line)


def shell(machine, line, stdin=""):
    return machine.run("env", "-i", "HOME=/tmp", "PATH=/usr/bin:/bin", "sh", "-c", f"cd && {line}", stdin=stdin)
