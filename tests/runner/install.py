"""Installs Python packages and other tools once, into `target/test-tools`."""

import fcntl
import hashlib
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import IO

from .programs import ROOT, run

HOME = (ROOT / "target/test-tools").resolve()

GO_PROGRAMS = {
    "versitygw": "github.com/versity/versitygw/cmd/versitygw@v1.8.0",
    "minio": "github.com/minio/minio@v0.0.0-20260212201848-7aac2a2c5b7c",
    "toxiproxy": "github.com/Shopify/toxiproxy/v2/cmd/server@v2.11.0",
}


def python(*requirements: Path) -> Path:
    """Returns the interpreter of an environment with the packages of these files.

    Each set of packages has its own environment, so that a short suite does not install those of a long one."""
    lines = (line for file in requirements for line in file.read_text().splitlines())
    packages = sorted({line for line in lines if line and not line.startswith("#")})

    def create(folder: Path) -> None:
        run("python3", "-m", "venv", "--clear", folder)
        # Compiling all modules takes longer than installing them, and few are used.
        run(folder / "bin/pip", "install", "-q", "--no-compile", "--only-binary", ":all:", *packages, limit=None)

    def is_in_place(folder: Path) -> bool:
        # An environment's scripts name their interpreter by its absolute path, so they break if the checkout moves.
        return str(folder / "bin/python") in (folder / "bin/pip").read_text()

    return once(f"python-{digest(' '.join(packages))}", create, is_in_place) / "bin/python"


def enter_python(*requirements: Path) -> None:
    """Restarts this program with the interpreter of `python`, unless it already runs there."""
    interpreter = python(*requirements)
    if Path(sys.prefix) != interpreter.parents[1]:
        os.execv(interpreter, [str(interpreter), *sys.argv])


def go_program(name: str) -> Path:
    """Returns the path of a program that is written in Go."""
    if (built_by_ci := ROOT / "target/ci/go/bin" / name).exists():
        return built_by_ci
    source = GO_PROGRAMS[name]
    folder = once(name, lambda folder: run("go", "install", "-ldflags=-s", source, GOBIN=folder, limit=None))
    return folder / source.split("@")[0].split("/")[-1]


def once(name: str, install: Callable[[Path], object], is_usable: Callable[[Path], bool] = lambda _: True) -> Path:
    """Returns the folder with this name. Calls `install` to fill it, unless an earlier result is still usable."""
    folder = HOME / name
    done = folder / "done"
    with lock(name):
        if not (done.exists() and is_usable(folder)):
            done.unlink(missing_ok=True)
            folder.mkdir(exist_ok=True)
            install(folder)
            done.touch()
    return folder


def digest(text: str) -> str:
    """Returns a part for a folder's name that changes with the text."""
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def lock(name: str) -> IO[str]:
    """Makes concurrent runs wait until the returned file is closed."""
    HOME.mkdir(parents=True, exist_ok=True)
    file = (HOME / f"{name}.lock").open("w")
    fcntl.flock(file, fcntl.LOCK_EX)
    return file
