"""Runs programs, finds those that the tests need, and installs Python packages into `target/packages-tests`."""

import atexit
import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import IO

ROOT = Path(__file__).resolve().parents[3]
HOME = ROOT / "target/packages-tests"
BINARY = Path(os.environ.get("KLAMM_BINARY", ROOT / "target/release/klamm")).resolve()

# Only a failure takes this long, however busy the machine is.
LIMIT_SECONDS = 120
INSTALL_LIMIT_SECONDS = 900


def attempt(
    *words: object, stdin: str = "", limit: int = LIMIT_SECONDS, cwd: Path | None = None, **variables: object
) -> subprocess.CompletedProcess[str]:
    """Runs a program, which may fail."""
    # A broker would take variables such as KLAMM_BINARY for settings.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("KLAMM_")}
    environment |= {"LC_ALL": "C"} | {name: str(value) for name, value in variables.items()}
    command = list(map(str, words))
    return subprocess.run(
        command, check=False, input=stdin, capture_output=True, text=True, env=environment, timeout=limit, cwd=cwd
    )


def run(*words: object, **options: object) -> str:
    """Runs a program that has to succeed, and returns its output."""
    done = attempt(*words, **options)
    if done.returncode != 0:
        command = " ".join(map(str, words))
        raise RuntimeError(f"`{command}` exited with {done.returncode}: {(done.stdout + done.stderr)[-3000:]}")
    return done.stdout


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + LIMIT_SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {LIMIT_SECONDS} s until {what}")
        time.sleep(0.1)


def scratch() -> Path:
    """Returns a new directory, which is deleted when the tests end."""
    folder = Path(tempfile.mkdtemp(prefix="klamm-packages-"))
    atexit.register(shutil.rmtree, folder)
    return folder


def python_packages() -> None:
    """Restarts this program in a Python environment with the required packages, unless it already runs there."""
    requirements = Path(__file__).parent / "requirements.txt"
    folder = HOME / f"python-{hashlib.sha256(requirements.read_bytes()).hexdigest()[:12]}"
    python = folder / "bin/python"
    if Path(sys.prefix) == folder:
        return
    with lock("python"):
        if not (folder / "done").exists():
            run("python3", "-m", "venv", "--clear", folder)
            run(python, "-m", "pip", "install", "--only-binary", ":all:", "-r", requirements)
            (folder / "done").touch()
    os.execv(python, [str(python), *sys.argv])


class Skipped(Exception):
    """The machine lacks something that the test needs. The message says how to get it."""


def promtool() -> Path:
    """Returns the path of promtool: where `cargo ci --install` unpacks it, or from PATH."""
    unpacked = ROOT / "target/ci/promtool"
    return unpacked if unpacked.exists() else need("promtool")


def need(program: str) -> Path:
    """Returns the path of a program. Skips the test without it."""
    if not (found := shutil.which(program)):
        raise Skipped(f"needs `{program}`: install it, or run `cargo ci --install packages` as root")
    return Path(found)


def lock(name: str) -> IO[str]:
    """Prevents concurrent test runs from installing the same program."""
    HOME.mkdir(parents=True, exist_ok=True)
    file = (HOME / f"{name}.lock").open("w")
    fcntl.flock(file, fcntl.LOCK_EX)
    return file
