"""A throwaway machine with Debian's Docker and containerd. It has its own files, processes, network and cgroups."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from runner.install import digest, once
from runner.programs import Skipped, need, run

from .cgroups import new_cgroups

# Debian 12 has Docker 20.10, which lacks --build-context.
RELEASE = "trixie"
PACKAGES = (
    "base-files base-passwd dash coreutils util-linux mount procps iproute2 iptables netbase catatonit "
    "docker.io docker-cli docker-buildx docker-compose containerd runc containernetworking-plugins conntrack"
)
NAMESPACES = ["--mount", "--pid", "--net", "--ipc", "--uts", "--cgroup"]


class Host(contextlib.ExitStack):
    """Runs from `start` to `close`, which is like a loss of power. All processes end with this one, however it ends.

    Its /etc, /var and /tmp are in `folder`. The folder `shared` has the same path inside. A kubelet needs
    `has_user_namespace`, or it would insist on changing the kernel's settings."""

    def __init__(self, folder: Path, shared: Path, has_user_namespace: bool = False) -> None:
        super().__init__()
        self.folder = folder
        self.shared = shared
        self._has_user_namespace = has_user_namespace

    def start(self) -> None:
        script = Path(__file__).with_name("boot.sh")
        boot = ["unshare", *NAMESPACES, "--kill-child", "bash", script, system(), self.folder, self.shared]
        if self._has_user_namespace:
            # Only a program that starts after the users are mapped has the rights of root.
            boot = ["unshare", "--user", "sh", "-c", 'echo unmapped && read -r _ && exec "$@"', "sh", *boot]
        self._cgroups = self.enter_context(new_cgroups(self.folder.name))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        parent = self.enter_context(subprocess.Popen(self._cgroups.command(*boot), text=True, **pipes))
        if self._has_user_namespace:
            _map_users(parent)
        _expect_line(parent, "ready")
        self.pid = run("pgrep", "--parent", parent.pid).strip()

    def inside(self, *words: object) -> list[str]:
        """The command that runs a program of the host."""
        namespaces = ["--user", *NAMESPACES] if self._has_user_namespace else NAMESPACES
        environment = ["/usr/bin/env", "-i", "HOME=/tmp", "PATH=/usr/sbin:/usr/bin"]
        return self._cgroups.command("nsenter", "--target", self.pid, *namespaces, *environment, *words)

    def in_network(self, *words: object) -> list[object]:
        """The command that runs a program of the real machine in the host's network."""
        return ["nsenter", "--target", self.pid, "--net", *words]

    def start_daemon(self, program: str | Path, *arguments: object) -> None:
        """Its output goes to /var/log."""
        redirection = f'exec "$@" >>/var/log/{Path(program).name}.log 2>&1'
        run(*self.inside("setsid", "--fork", "sh", "-c", redirection, "sh", program, *arguments))


def temporary_folder() -> tempfile.TemporaryDirectory[str]:
    """Shared folders have to be in /tmp, the only place where a host can create their mount points."""
    return tempfile.TemporaryDirectory(prefix="klamm-host-", dir="/tmp")


def _map_users(process: subprocess.Popen[str]) -> None:
    _expect_line(process, "unmapped")
    for name in ["uid_map", "gid_map"]:
        Path(f"/proc/{process.pid}/{name}").write_text("0 0 65536")
    print(file=process.stdin, flush=True)


def _expect_line(process: subprocess.Popen[str], expected: str) -> None:
    if (line := process.stdout.readline().strip()) != expected:
        raise Skipped(f"the machine refuses namespaces or mounts: {line}")


def system() -> Path:
    """Returns the root file system of all hosts. The first call downloads it."""
    if os.geteuid() != 0:
        raise Skipped("needs root, for namespaces")

    def unpack(folder: Path) -> None:
        root = folder / "root"
        shutil.rmtree(root, ignore_errors=True)
        run(need("mmdebstrap"), "--variant=extract", f"--include={PACKAGES}", RELEASE, root, limit=None)
        # What the scripts of the packages would have done.
        for name in ["passwd", "group"]:
            shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
        for name in ["iptables", "ip6tables"]:
            for suffix in ["", "-save", "-restore"]:
                (root / "usr/sbin" / f"{name}{suffix}").symlink_to("xtables-nft-multi")

    return once(f"docker-{digest(RELEASE + PACKAGES)}", unpack) / "root"
