"""Finds programs, runs them, and waits for their effects."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"

# Only a failure takes this long, however busy the machine is.
LIMIT_SECONDS = 120

# Debian's default, which is Java 17 or 21. Kafka 3 and Spark 4.1 call `Subject.getSubject`, which fails since Java 23.
OLD_JAVA = "/usr/lib/jvm/default-java/bin/java"

_BINARY = Path(os.environ.get("KLAMM_BINARY", ROOT / "target/release/klamm")).resolve()


class Skipped(Exception):
    """The machine lacks something that the test needs. The message says how to get it."""


def binary() -> Path:
    """Returns the path of the `klamm` under test."""
    assert _BINARY.is_file(), f"there is no {_BINARY}: run `cargo build --release`, or set KLAMM_BINARY"
    return _BINARY


def need(program: str) -> Path:
    """Returns the path of a program. Skips the test without it."""
    if not (found := shutil.which(program)):
        raise Skipped(f"needs `{program}`: install it, or run `cargo ci --install` with this step as root")
    return Path(found)


def environment(**variables: object) -> dict[str, str]:
    """Returns our environment with these variables, and without others that a broker would take for settings."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("KLAMM_")}
    return inherited | {"LC_ALL": "C.UTF-8"} | {name: str(value) for name, value in variables.items()}


def attempt(
    *words: object, stdin: str = "", limit: int | None = LIMIT_SECONDS, cwd: Path | None = None, **variables: object
) -> subprocess.CompletedProcess[str]:
    """Runs a program, which may fail."""
    command, env = list(map(str, words)), environment(**variables)
    return subprocess.run(
        command, check=False, input=stdin, capture_output=True, text=True, env=env, timeout=limit, cwd=cwd
    )


def run(*words: object, **options: Any) -> str:
    """Runs a program that has to succeed, and returns its output. The options are those of `attempt`."""
    done = attempt(*words, **options)
    if done.returncode != 0:
        raise RuntimeError(
            f"`{' '.join(done.args)}` exited with {done.returncode}: {(done.stdout + done.stderr)[-3000:]}"
        )
    return done.stdout


def eventually[Value](what: str, find: Callable[[], Value | None], seconds: float = LIMIT_SECONDS) -> Value:
    """Calls `find` until it returns a true value, and returns this value."""
    deadline = time.monotonic() + seconds
    while not (found := find()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.2)
    return found
