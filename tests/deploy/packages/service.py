"""The installed packages, under a real systemd."""

import contextlib

from built import current, following
from contents import health_check
from machine import booted
from runner.programs import eventually

SETTINGS = "/etc/klamm/server.properties"


def test_the_deb_installs_serves_upgrades_and_leaves_its_data():
    with booted() as machine:

        def install(packages):
            return machine.run("dpkg", "--install", machine.upload(packages.deb))

        check_life_cycle(machine, install, remove=["dpkg", "--purge", "klamm"])


def test_the_rpm_installs_serves_upgrades_and_leaves_its_data():
    with booted() as machine:

        def install(packages):
            # On Debian, rpm does not know which programs are installed.
            return machine.run("rpm", "--upgrade", "--nodeps", machine.upload(packages.rpm))

        check_life_cycle(machine, install, remove=["rpm", "--erase", "klamm"])


def check_life_cycle(machine, install, remove):
    assert "systemctl enable --now klamm" in install(current())
    assert (machine.service("ActiveState"), machine.service("UnitFileState")) == ("inactive", "disabled")
    owners = machine.run("stat", "--format", "%U:%G %a", "/usr/bin/klamm", SETTINGS, "/var/lib/klamm")
    assert owners.splitlines() == ["root:root 755", "root:klamm 640", "klamm:klamm 700"], owners

    # No retries from here on: the command returns only when the broker is ready.
    machine.run("systemctl", "enable", "--now", "klamm")
    machine.get("/health/ready")
    pid = machine.service("MainPID")
    assert machine.run("stat", "--format", "%U", f"/proc/{pid}").strip() == "klamm"
    machine.run("/usr/bin/klamm", "produce", "greetings", stdin="hello\n")
    assert consume(machine) == ["hello"]
    assert machine.run("curl", "--silent", "--noproxy", "*", "http://127.0.0.1:8081/subjects").strip() == "[]"

    settings = machine.path(SETTINGS).read_text() + "num.partitions=3\n"
    machine.path(SETTINGS).write_text(settings)
    assert "systemctl restart klamm" in install(following())
    assert machine.run("/usr/bin/klamm", "--version") == "klamm 999.0.0\n"
    assert (machine.service("MainPID"), machine.service("UnitFileState")) == (pid, "enabled")
    assert machine.path(SETTINGS).read_text() == settings
    machine.run(f"/proc/{pid}/exe", "produce", "greetings", stdin="again\n")

    machine.run(*remove)
    assert not machine.path("/usr/bin/klamm").exists()
    assert not machine.path(f"/proc/{pid}").exists()
    assert not machine.path("/etc/systemd/system/multi-user.target.wants/klamm.service").is_symlink()

    install(current())
    machine.run("systemctl", "start", "klamm")
    assert consume(machine) == ["hello", "again"]


def test_the_unit_is_valid_and_confines_the_broker():
    with installed() as machine:
        verified = machine.attempt("systemd-analyze", "verify", "klamm.service")
        # Misspelt keys are only warnings.
        assert (verified.returncode, verified.stdout + verified.stderr) == (0, ""), verified
        # An exposure of 2.5 on a scale of 10.
        machine.run("systemd-analyze", "security", "--offline=true", "--threshold=25", "klamm.service")

        # A forbidden system call now kills the broker, which might otherwise ignore the error.
        override(machine, "SystemCallErrorNumber=\nRestart=no")
        machine.path("/etc/klamm/environment").write_text("KLAMM_NUM_PARTITIONS=4\n")
        machine.run("systemctl", "start", "klamm")
        machine.run("/usr/bin/klamm", "produce", "greetings", stdin="hello\n")
        assert '"partitions":4' in machine.run("/usr/bin/klamm", "topic", "list", "--output", "json")
        machine.run("systemctl", "stop", "klamm")
        assert machine.service("Result") == "success"
        # After a restart, the records are read from their file.
        machine.run("systemctl", "start", "klamm")
        assert consume(machine) == ["hello"]


def test_the_watchdog_is_fed_and_replaces_a_frozen_broker():
    with installed() as machine:
        machine.run("systemctl", "start", "klamm")
        pid = machine.service("MainPID")
        fed = machine.service("WatchdogTimestampMonotonic")
        eventually("the watchdog is fed", lambda: machine.service("WatchdogTimestampMonotonic") != fed)
        assert machine.service("MainPID") == pid

        override(machine, "WatchdogSec=3\nLimitCORE=0")
        machine.run("systemctl", "restart", "klamm")
        machine.run("systemctl", "kill", "--signal", "STOP", "klamm")
        eventually("the broker is restarted", lambda: machine.service("NRestarts") != "0")
        eventually("the broker is ready", lambda: machine.service("ActiveState") == "active")


def test_a_removed_broker_is_not_restarted():
    with installed() as machine:
        seed = "127.0.0.1:9191"
        settings = [
            "node.id=1",
            "log.dirs=/tmp/founder",
            "listeners=PLAINTEXT://127.0.0.1:9091",
            "klamm.admin.listener=127.0.0.1:9641",
            f"klamm.peer.listener={seed}",
            f"klamm.seed.brokers={seed}",
        ]
        founder = ["/usr/bin/klamm", "serve", *(f"--set={setting}" for setting in settings)]
        machine.run("systemd-run", "--service-type", "notify", *founder)
        machine.path("/etc/klamm/environment").write_text(f"KLAMM_NODE_ID=2\nKLAMM_SEED_BROKERS={seed}\n")
        machine.run("systemctl", "start", "klamm")
        eventually("the brokers are connected", lambda: 'klamm_peer_up{broker="1"} 1' in machine.get("/metrics"))

        # The command is rejected until the new broker has reported to the controller.
        drain = ["/usr/bin/klamm", "cluster", "drain", "2", "--remove", "--admin", "127.0.0.1:9641"]
        eventually("the broker is removed", lambda: machine.attempt(*drain).returncode == 0)
        eventually("the broker has ended", lambda: machine.service("ActiveState") not in {"active", "deactivating"})
        state = [machine.service(name) for name in ["ExecMainStatus", "ActiveState", "NRestarts"]]
        assert state == ["78", "failed", "0"], state


def test_the_template_runs_further_brokers_until_the_package_is_removed():
    with installed() as machine:
        for name, number in [("a", 1), ("b", 2)]:
            settings = [
                f"log.dirs=/var/lib/klamm-{name}",
                f"listeners=PLAINTEXT://127.0.0.1:909{number}",
                f"klamm.peer.listener=127.0.0.1:919{number}",
                f"klamm.admin.listener=127.0.0.1:964{number}",
                "klamm.http.listeners=",
                "klamm.registry.listeners=",
                "klamm.seed.brokers=127.0.0.1:9191,127.0.0.1:9192",
            ]
            file = f"/etc/klamm/{name}.properties"
            machine.run("install", "--mode", "0640", "--group", "klamm", "/dev/stdin", file, stdin="\n".join(settings))
        machine.run("systemctl", "enable", "--now", "klamm@a", "klamm@b")
        machine.run("/usr/bin/klamm", "topic", "create", "greetings", "--replication", "2")
        machine.run("/usr/bin/klamm", "produce", "greetings", stdin="hello\n")
        assert all(machine.path(f"/var/lib/klamm-{name}/greetings-0").is_dir() for name in "ab")

        assert "systemctl restart" in machine.run("dpkg", "--install", machine.upload(following().deb))
        machine.run("dpkg", "--purge", "klamm")
        assert machine.attempt("pgrep", "--exact", "klamm").returncode == 1
        assert not list(machine.path("/etc/systemd/system/multi-user.target.wants").glob("klamm*"))
        assert machine.path("/var/lib/klamm-b/greetings-0").is_dir()


def test_the_health_check_of_the_image_follows_the_broker():
    with installed() as machine:
        check = ["setpriv", "--reuid", "10001", "--regid", "10001", "--clear-groups", *health_check()]
        machine.run("systemctl", "start", "klamm")
        eventually("the health check passes", lambda: machine.attempt(*check).returncode == 0)
        machine.run("systemctl", "stop", "klamm")
        assert machine.attempt(*check).returncode != 0


@contextlib.contextmanager
def installed():
    with booted() as machine:
        machine.run("dpkg", "--install", machine.upload(current().deb))
        yield machine


def override(machine, lines):
    folder = machine.path("/etc/systemd/system/klamm.service.d")
    folder.mkdir()
    (folder / "test.conf").write_text(f"[Service]\n{lines}\n")
    machine.run("systemctl", "daemon-reload")


def consume(machine):
    return machine.run("/usr/bin/klamm", "consume", "greetings", "--exit-at-end").splitlines()
