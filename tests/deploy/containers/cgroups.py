"""Control groups for the containers of a test. They are below those of this process, whose limits still apply."""

import contextlib
import os
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from runner.programs import Skipped, eventually


@dataclass
class Cgroups:
    # One in each hierarchy.
    folders: list[Path]

    def join(self) -> None:
        """Moves this process into the groups."""
        for folder in self.folders:
            (folder / "cgroup.procs").write_text(str(os.getpid()))

    def command(self, *words: object) -> list[str]:
        """The command that runs a program in the groups."""
        joins = "".join(f"echo $$ >{shlex.quote(str(folder / 'cgroup.procs'))}; " for folder in self.folders)
        return ["sh", "-ec", f'{joins}exec "$@"', "sh", *map(str, words)]


@contextlib.contextmanager
def new_cgroups(name: str) -> Iterator[Cgroups]:
    """Afterwards, waits until their processes have ended, and removes them with all groups below them."""
    folders = [parent / name for parent in _own_groups()]
    if not folders:
        # There, a group with processes cannot pass controllers on, so we would have to move other programs.
        raise Skipped("needs cgroups of version 1, and this machine has only version 2")
    try:
        for folder in folders:
            _create(folder)
        yield Cgroups(folders)
    finally:
        eventually(f"the cgroups {name} are removed", lambda: all(map(_remove, folders)))


def _own_groups() -> Iterator[Path]:
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controllers:
            yield Path("/sys/fs/cgroup", controllers.removeprefix("name="), path.lstrip("/"))


def _create(group: Path) -> None:
    try:
        group.mkdir()
    except OSError as error:
        raise Skipped(f"the machine refuses a cgroup: {error}") from error
    # No process can join while these are empty.
    for file in [group / "cpuset.cpus", group / "cpuset.mems"]:
        if file.exists():
            file.write_text((group.parent / file.name).read_text())


def _remove(group: Path) -> bool:
    for folder, _, _ in os.walk(group, topdown=False):
        with contextlib.suppress(OSError):
            Path(folder).rmdir()
    return not group.exists()
