"""Runs the commands of the manual as they are written."""

import re
import shlex

from runner.programs import ROOT, attempt, binary, eventually


def commands(page):
    blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.DOTALL | re.MULTILINE)
    return [line for block in blocks for line in block.splitlines()]


def repeat(line, folder, codes=(0,), **variables):
    """Runs a command until the topics are ready for it."""
    program, *words = shlex.split(line)
    assert program == "klamm"
    eventually(line, lambda: attempt(binary(), *words, cwd=folder, **variables).returncode in codes)
