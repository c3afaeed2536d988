"""A throwaway machine with Debian's Docker. It has its own files, processes, network and cgroups."""

import contextlib
import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

from runner.install import digest, once
from runner.programs import Skipped, eventually, need, run

# Debian 12 has Docker 20.10, which lacks --build-context.
RELEASE = "trixie"
PACKAGES = (
    "base-files base-passwd dash coreutils util-linux mount procps iproute2 iptables netbase catatonit "
    "docker.io docker-cli docker-buildx docker-compose containerd runc"
)
NAMESPACES = ["--mount", "--pid", "--net", "--ipc", "--uts", "--cgroup"]


class Host(contextlib.ExitStack):
    """The folder `shared` has the same path inside. All processes end with this one, however it ends."""

    def start(self) -> None:
        if os.geteuid() != 0:
            raise Skipped("needs root, for namespaces")
        system = _system()
        folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="klamm-host-", dir="/tmp")))
        self.shared = folder / "shared"
        self.shared.mkdir()
        self._cgroups = self._create_cgroups(folder.name)
        boot = ["unshare", *NAMESPACES, "--kill-child", "bash", Path(__file__).with_name("boot.sh"), system, folder]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        parent = self.enter_context(subprocess.Popen(self._in_cgroups(*boot), text=True, **pipes))
        if (line := parent.stdout.readline().strip()) != "ready":
            raise Skipped(f"the machine refuses namespaces or mounts: {line}")
        self._pid = run("pgrep", "--parent", parent.pid).strip()

    def inside(self, *words: object) -> list[str]:
        """The command that runs a program of the host."""
        environment = ["/usr/bin/env", "-i", "HOME=/tmp", "PATH=/usr/sbin:/usr/bin"]
        return self._in_cgroups("nsenter", "--target", self._pid, *NAMESPACES, *environment, *words)

    def in_network(self, *words: object) -> list[object]:
        """The command that runs a program of the real machine in the host's network."""
        return ["nsenter", "--target", self._pid, "--net", *words]

    def _in_cgroups(self, *words: object) -> list[str]:
        joins = "".join(f"echo $$ >{shlex.quote(str(group / 'cgroup.procs'))}; " for group in self._cgroups)
        return ["sh", "-ec", f'{joins}exec "$@"', "sh", *map(str, words)]

    def _create_cgroups(self, name: str) -> list[Path]:
        """They are below those of this process, whose limits still apply."""
        groups = []
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers:
                continue
            group = Path("/sys/fs/cgroup", controllers.removeprefix("name="), path.lstrip("/"), name)
            try:
                group.mkdir()
            except OSError as error:
                raise Skipped(f"the machine refuses a cgroup: {error}") from error
            self.callback(eventually, f"{group} is removed", lambda group=group: _remove_cgroup(group))
            for file in [group / "cpuset.cpus", group / "cpuset.mems"]:
                if file.exists():
                    file.write_text((group.parent / file.name).read_text())
            groups.append(group)
        if not groups:
            raise Skipped("needs cgroups of version 1")
        return groups


def _remove_cgroup(group: Path) -> bool:
    for folder, _, _ in os.walk(group, topdown=False):
        with contextlib.suppress(OSError):
            Path(folder).rmdir()
    return not group.exists()


def _system() -> Path:
    def unpack(folder: Path) -> None:
        root = folder / "root"
        shutil.rmtree(root, ignore_errors=True)
        run(need("mmdebstrap"), "--variant=extract", f"--include={PACKAGES}", RELEASE, root, limit=None)
        # What the scripts of the packages would have done.
        for name in ["passwd", "group"]:
            shutil.copy(root / f"usr/share/base-passwd/{name}.master", root / "etc" / name)
        for name in ["iptables", "ip6tables"]:
            (root / "usr/sbin" / name).symlink_to("xtables-nft-multi")

    return once(f"docker-{digest(RELEASE + PACKAGES)}", unpack) / "root"
