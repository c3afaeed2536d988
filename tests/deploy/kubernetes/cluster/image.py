"""The images of each node, built by Docker from docker/Dockerfile and the binary under test."""

import re
import shutil
from pathlib import Path

from containers.engine import new_engine
from containers.host import system
from runner.install import digest, once
from runner.programs import ROOT, binary

REPOSITORY = "registry.test/klamm"
# Both are the same image.
TAGS = (re.search(r"^appVersion: (.+)", (ROOT / "deploy/chart/Chart.yaml").read_text(), re.MULTILINE)[1], "next")
# Holds the namespaces of a pod.
PAUSE = "registry.test/pause:1"


def archive() -> Path:
    """Returns a file for `ctr images import`, which is built again when its sources change."""
    sources = [binary(), ROOT / "docker/Dockerfile"]
    name = digest(str([TAGS, *(source.stat().st_mtime_ns for source in sources)])) + ".tar"

    def build(folder: Path) -> None:
        for outdated in folder.glob("*.tar"):
            outdated.unlink()
        _build(folder / name)

    return once("kubernetes-images", build, lambda folder: (folder / name).exists()) / name


def _build(target: Path) -> None:
    with new_engine() as engine:
        pause = engine.folder()
        shutil.copy(system() / "usr/bin/catatonit", pause)
        entrypoint = 'ENTRYPOINT ["/catatonit", "-P"]'
        engine.docker("import", "--change", entrypoint, shutil.make_archive(pause, "tar", pause), PAUSE)
        names = [f"{REPOSITORY}:{tag}" for tag in TAGS]
        for name in names:
            engine.docker("tag", "klamm", name)
        saved = engine.folder() / "images.tar"
        engine.docker("save", "--output", saved, PAUSE, *names)
        shutil.move(saved, target)
