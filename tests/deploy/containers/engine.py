"""A Docker engine with both variants of the image."""

import atexit
import contextlib
import functools
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from runner.programs import ROOT, attempt, binary, eventually, need, run

from .host import Host, temporary_folder

# Node's module for Testcontainers needs a version in the tag.
DEV_IMAGE = "klamm:0.1.0-dev"
# No image can be pulled, so the base images are replaced by one with these programs of the machine.
BASE_PROGRAMS = ["sh", "bash", "install", "sed", "sleep", "hostname", "cat"]


class Engine:
    def __init__(self, host: Host) -> None:
        self.host = host
        self.address = f"unix://{host.shared}/docker.sock"
        # Without --dns, containers would be given public name servers. This is the address of docker0.
        host.start_daemon("dockerd", "--host", self.address, "--dns", "172.17.0.1")
        eventually("Docker answers", lambda: self.try_docker("version").returncode == 0)
        self._import_base_images()
        self._build_images()

    def try_docker(self, *words: object) -> subprocess.CompletedProcess[str]:
        return attempt(*self.host.inside("docker", "--host", self.address, *words))

    def docker(self, *words: object) -> str:
        return run(*self.host.inside("docker", "--host", self.address, *words), limit=600).strip()

    def klamm(self, *words: object, stdin: str = "") -> str:
        """Runs a command beside the engine, where it reaches published ports."""
        return run(*self.host.in_network(binary(), *words), stdin=stdin)

    def folder(self) -> Path:
        """A new folder that containers can mount and read."""
        folder = Path(tempfile.mkdtemp(dir=self.host.shared))
        folder.chmod(0o755)
        return folder

    def log(self, container: str) -> str:
        done = self.try_docker("logs", container)
        return done.stdout + done.stderr

    def _import_base_images(self) -> None:
        base = self.folder()
        for name in BASE_PROGRAMS:
            _copy(need(name), base / "bin" / name)
            _copy_libraries(need(name), base)
        for name in ["etc/ssl/certs/ca-certificates.crt", "usr/share/doc/ca-certificates/copyright"]:
            _copy(ROOT / "LICENSE", base / name)
        # The Dockerfile copies this folder into the image. A static binary has no libraries.
        _copy_libraries(binary(), base / "image")
        archive = shutil.make_archive(base, "tar", base)
        for name in set(re.findall(r"^FROM (\S+:\S+)", (ROOT / "docker/Dockerfile").read_text(), re.MULTILINE)):
            self.docker("import", archive, name)

    def _build_images(self) -> None:
        """As deploy/packages/build does."""
        context = self.folder()
        shutil.copytree(ROOT / "docker", context / "docker")
        files = self.folder()
        run("strip", "-o", files / "klamm", binary())
        for name in ["LICENSE", "THIRD-PARTY-LICENSES.txt", "RUST-LICENSES.html"]:
            (files / name).touch()
        build = ["build", "--file", context / "docker/Dockerfile", "--build-context", f"binary={files}", context]
        self.docker(*build, "--tag", "klamm")
        self.docker(*build, "--tag", DEV_IMAGE, "--target", "dev")


@contextlib.contextmanager
def empty_engine() -> Iterator[Engine]:
    """Afterwards, all containers and volumes are removed. An error gets the ends of their logs."""
    engine = _shared_engine()
    try:
        yield engine
    except Exception as error:
        for name in engine.docker("ps", "--all", "--format", "{{.Names}}").split():
            error.add_note(f"{name}: {engine.log(name)[-1500:]}")
        raise
    finally:
        if containers := engine.docker("ps", "--all", "--quiet").split():
            engine.docker("rm", "--force", *containers)
        engine.docker("volume", "prune", "--all", "--force")
        engine.docker("network", "prune", "--force")


@contextlib.contextmanager
def new_engine() -> Iterator[Engine]:
    with temporary_folder() as folder, Host(Path(folder), Path(folder, "shared")) as host:
        host.shared.mkdir()
        host.start()
        yield Engine(host)


@functools.cache
def _shared_engine() -> Engine:
    lifetime = contextlib.ExitStack()
    atexit.register(lifetime.close)
    return lifetime.enter_context(new_engine())


def _copy_libraries(program: Path, root: Path) -> None:
    for library in re.findall(r"/(\S+) \(0x", attempt("ldd", program).stdout):
        _copy(Path("/", library), root / library)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)
