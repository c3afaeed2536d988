"""The two builds of `deploy/packages/static-binary`, with scripts in place of the compiler and the loads."""

import subprocess
from pathlib import Path

from built import ARCH, fake_programs, tiny_project
from runner.programs import attempt, run

TARGET = f"{ARCH}-unknown-linux-gnu"


def test_the_two_builds_give_the_same_calls_together_and_apart() -> None:
    together = Project()
    together.succeeds("klamm")
    apart = Project()
    apart.succeeds("--record-profile", "kept/klamm.profdata")
    assert not (apart.root / "klamm").exists()
    apart.succeeds("--profile", "kept/klamm.profdata", "klamm")
    for project in [together, apart]:
        assert project.events() == ["build that records", "loads", "build with the merged profile"], project.events()
        run(project.root / "klamm")


def test_a_missing_profile_is_refused_before_anything_is_built() -> None:
    project = Project()
    for words in [["--profile", "missing", "klamm"], ["--unoptimised", "--record-profile", "klamm.profdata"]]:
        assert project.attempt(*words).returncode == 2, words
    assert project.events() == []


class Project:
    """A project whose tools only note what they are asked to do."""

    def __init__(self) -> None:
        self.root = tiny_project()
        self._log = self.root / "events"
        self._log.touch()
        cargo = f"""
            case $CARGO_ENCODED_RUSTFLAGS in
                *profile-generate=*) echo "build that records" ;;
                *profile-use=*) echo "build with $(cat "${{CARGO_ENCODED_RUSTFLAGS#*profile-use=}}")" ;;
            esac >>{self._log}
            install -D /bin/true target/{TARGET}/dist/klamm"""
        self._path, _ = fake_programs(cargo=cargo, rustc=f"echo {self.root}")
        write_script(self.root / "deploy/packages/train", f"echo loads >>{self._log}")
        write_script(self.root / f"lib/rustlib/{TARGET}/bin/llvm-profdata", 'echo "the merged profile" >"$3"')

    def attempt(self, *words: str) -> subprocess.CompletedProcess[str]:
        script = self.root / "deploy/packages/static-binary"
        return attempt(script, *words, cwd=self.root, PATH=self._path, CARGO_TARGET_DIR="target")

    def succeeds(self, *words: str) -> None:
        done = self.attempt(*words)
        assert done.returncode == 0, done

    def events(self) -> list[str]:
        return self._log.read_text().splitlines()


def write_script(path: Path, line: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o755)
