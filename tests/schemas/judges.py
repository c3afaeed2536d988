"""Runs the programs that judge schemas. Each answers a line of JSON with a line of JSON."""

import json
import os
from pathlib import Path
from typing import Any

from runner.install import digest, once
from runner.programs import ROOT, need, run

SEED = int(os.environ.get("SEED", "1"))
PAIRS = int(os.environ.get("KLAMM_SCHEMA_PAIRS", "5000"))

_JAVA = Path(__file__).resolve().parent / "java"


def ask_klamm(pairs: list[dict[str, Any]]) -> list[Any]:
    program = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/judge-schemas"
    assert program.is_file(), f"there is no {program}: run `cargo ci build`, then use `cargo ci exec`"
    return _ask([program], pairs)


def ask_java(program: str, questions: list[Any]) -> list[Any]:
    pom = _JAVA / "pom.xml"
    copy = [need("mvn"), "-q", "-B", "dependency:copy-dependencies", "-f", pom]
    jars = once(f"schemas-{digest(pom.read_text())}", lambda folder: run(*copy, f"-Dcache={folder}", limit=None))
    return _ask([need("java"), "-cp", jars / "dependency/*", _JAVA / f"{program}.java"], questions)


def _ask(command: list[Any], questions: list[Any]) -> list[Any]:
    output = run(*command, stdin="".join(json.dumps(question) + "\n" for question in questions), limit=None)
    answers = [json.loads(line) for line in output.split("\n") if line]
    assert len(answers) == len(questions)
    return answers
