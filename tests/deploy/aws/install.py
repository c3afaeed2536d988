"""The programs that the checks need, installed once into `target/deploy`."""

import fcntl
import hashlib
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
DEPLOY = ROOT / "deploy"
HOME = ROOT / "target" / "deploy"


def python_packages():
    """Restarts this program in a Python environment with the required packages, unless it already runs there."""
    requirements = pathlib.Path(__file__).with_name("requirements.txt")
    folder = HOME / f"python-{hashlib.sha256(requirements.read_bytes()).hexdigest()[:12]}"
    python = folder / "bin/python"
    if pathlib.Path(sys.prefix) == folder:
        return
    HOME.mkdir(parents=True, exist_ok=True)
    # A concurrent run waits, and then finds everything installed.
    with (HOME / "python.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "done").exists():
            subprocess.run(["python3", "-m", "venv", "--clear", folder], check=True)
            pip = [python, "-m", "pip", "--disable-pip-version-check", "install", "--quiet", "--only-binary", ":all:"]
            # Compiling all modules takes longer than installing them, and few are used.
            subprocess.run([*pip, "--no-compile", "-r", requirements], check=True)
            (folder / "done").touch()
    os.execv(python, [str(python), *sys.argv])


def program(name):
    """Returns the path of a program that one of the packages has installed."""
    return pathlib.Path(sys.prefix) / "bin" / name


def klamm():
    """Returns the path of the binary under test."""
    return pathlib.Path(os.environ.get("KLAMM_BINARY", ROOT / "target/release/klamm")).resolve()
