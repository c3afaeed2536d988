"""The packages under test, built once for all tests."""

import dataclasses
import functools
import platform
from pathlib import Path

from runner.programs import ROOT, binary, run
from runner.suite import scratch

BUILD = ROOT / "deploy/packages/build"
# The first build compiles nfpm.
BUILD_LIMIT_SECONDS = 900
ARCH = platform.machine()
DEB_ARCH = {"x86_64": "amd64", "aarch64": "arm64"}[ARCH]


@dataclasses.dataclass
class Packages:
    version: str
    folder: Path

    @property
    def tarball(self) -> Path:
        return self.folder / f"klamm-{self.version}-linux-{ARCH}.tar.gz"

    @property
    def deb(self) -> Path:
        return self.folder / f"klamm_{self.version}_{DEB_ARCH}.deb"

    @property
    def rpm(self) -> Path:
        return self.folder / f"klamm-{self.version}-1.{ARCH}.rpm"


@functools.cache
def current() -> Packages:
    return build(binary(), run(binary(), "--version").split()[1])


@functools.cache
def following() -> Packages:
    """A later version. An upgrade never runs its binary, and compressing a real one again would take 20 s."""
    return build(stand_in("999.0.0"), "999.0.0-rc1", "--version", "999.0.0-rc1")


def build(program: Path, version: str, *options: str) -> Packages:
    folder = scratch()
    run(BUILD, "--binary", program, "--output", folder, "--no-image", *options, limit=BUILD_LIMIT_SECONDS)
    return Packages(version, folder)


def stand_in(version: str, *flags: str) -> Path:
    """Compiles a program that only prints Klamm's name and a version."""
    program = scratch() / "klamm"
    source = f'#include <stdio.h>\nint main(void) {{ puts("klamm {version}"); }}'
    run("cc", *flags, "-x", "c", "-o", program, "-", stdin=source)
    return program
