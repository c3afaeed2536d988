"""A throwaway copy of this machine, with its own systemd, users, processes and network."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from runner.programs import LIMIT_SECONDS, Skipped, attempt, eventually, need, run
from runner.suite import scratch

NAMESPACES = ["--mount", "--pid", "--net", "--ipc", "--uts", "--cgroup"]


class Machine:
    def __init__(self, systemd: int) -> None:
        self.systemd = systemd
        self.root = Path(f"/proc/{systemd}/root")
        self.enter = ["nsenter", "--target", systemd, *NAMESPACES]

    def run(self, *words: object, stdin: str = "") -> str:
        return run(*self.enter, *words, stdin=stdin)

    def attempt(self, *words: object) -> subprocess.CompletedProcess[str]:
        return attempt(*self.enter, *words)

    def path(self, inside: str) -> Path:
        return self.root / inside.lstrip("/")

    def upload(self, file: Path) -> str:
        shutil.copy(file, self.path("/tmp"))
        return f"/tmp/{file.name}"

    def service(self, name: str) -> str:
        """Returns a property of klamm.service."""
        return self.run("systemctl", "show", "--value", "--property", name, "klamm").strip()

    def get(self, route: str) -> str:
        """Returns a successful response of the broker's admin port."""
        return self.run("curl", "--silent", "--show-error", "--fail", "--noproxy", "*", f"http://127.0.0.1:9644{route}")


@contextlib.contextmanager
def booted() -> Iterator[Machine]:
    """Starts a machine. An exception in the block gets the end of the machine's journal."""
    if os.geteuid() != 0:
        raise Skipped("needs root: run the same command as root")
    for program in ["systemd-analyze", "curl", "rpm"]:
        need(program)
    folder = scratch()
    (folder / "layers").mkdir()
    console = folder / "console"
    with control_group(folder.name) as group, console.open("a") as output:
        join = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', group / "cgroup.procs"]
        # The machine ends even if the tests are killed.
        unshare = ["setpriv", "--pdeathsig", "KILL", "unshare", *NAMESPACES, "--kill-child"]
        boot = [Path(__file__).with_name("boot.sh"), folder / "layers", console]
        parent = subprocess.Popen([*join, *unshare, *boot], stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            machine = wait_for_systemd(parent, group, console)
            try:
                yield machine
            except Exception as error:
                error.add_note(machine.attempt("journalctl", "--no-pager", "--lines", "30").stdout)
                raise
        finally:
            parent.kill()
            parent.wait(LIMIT_SECONDS)


def connect(machines: dict[str, Machine]) -> None:
    """Gives each machine its address in one network. The first machine has the bridge."""
    need("ip")
    (own_address, first), *others = machines.items()
    first.run("ip", "link", "add", "bridge0", "up", "type", "bridge")
    first.run("ip", "address", "add", f"{own_address}/24", "dev", "bridge0")
    for number, (address, machine) in enumerate(others):
        link = f"link{number}"
        # This runs outside the machines, because they cannot see each other's processes.
        run("ip", "link", "add", link, "netns", first.systemd, "type", "veth", "peer", "eth0", "netns", machine.systemd)
        first.run("ip", "link", "set", link, "master", "bridge0", "up")
        machine.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
        machine.run("ip", "link", "set", "eth0", "up")


def wait_for_systemd(parent: subprocess.Popen[bytes], group: Path, console: Path) -> Machine:
    def running() -> Machine | None:
        if parent.poll() is not None:
            raise RuntimeError(f"systemd did not start: {console.read_text()}")
        # systemd moves itself there. By then the namespaces are complete, so no command reaches the real machine.
        members = group / "init.scope/cgroup.procs"
        for pid in members.read_text().split() if members.exists() else []:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if f"\nPPid:\t{parent.pid}\n" in Path(f"/proc/{pid}/status").read_text():
                    machine = Machine(int(pid))
                    state = machine.attempt("systemctl", "is-active", "multi-user.target")
                    return machine if state.returncode == 0 else None
        return None

    return eventually("systemd has started", running)


@contextlib.contextmanager
def control_group(name: str) -> Iterator[Path]:
    """Creates a control group inside our own. The machine's systemd sees and manages only that one."""
    mount = run("findmnt", "--types", "cgroup2", "--first-only", "--noheadings", "--output", "TARGET").strip()
    own = Path("/proc/self/cgroup").read_text().split("0::/")[-1].strip()
    group = Path(mount) / own / name
    group.mkdir()
    try:
        yield group
    finally:
        eventually("the machine's processes have ended", lambda: "populated 0" in (group / "cgroup.events").read_text())
        for folder, _, _ in os.walk(group, topdown=False):
            Path(folder).rmdir()
