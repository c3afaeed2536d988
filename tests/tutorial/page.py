"""Reads the code blocks of the tutorial. The words after the opening fence say what a block is:

- `sh`: commands, which all have to succeed. Do not join them with `&&`, which hides a failure.
- `sh repeat`: commands that are repeated until their output is right, for a result that takes a moment.
- `text`: all output of the commands before it. Without such a block, they have to print nothing.
- `python`: a copy of a file in `docs/examples`.

In output, `…` stands for any text in its line, and a line with only `…` for any number of lines. Empty lines and the
number of spaces do not count.
"""

import dataclasses
import re

from runner.programs import ROOT

PAGE = ROOT / "docs/tutorial.md"
EXAMPLES = ROOT / "docs/examples"

_HEADING_OR_BLOCK = re.compile(r"(?ms)^#+ (?P<heading>[^\n]*)|^ *```(?P<kind>[^\n]*)\n(?P<text>.*?)^ *```$")


@dataclasses.dataclass
class Step:
    line: int
    heading: str
    commands: str
    is_repeated: bool
    output: str = ""

    def shows(self, printed: str) -> bool:
        """Whether the page agrees with what the commands have printed."""
        pattern = "".join(
            r"(?:.*\n)*" if line == "…\n" else ".*".join(map(re.escape, line.split("…")))
            for line in _lines(self.output)
        )
        return re.fullmatch(pattern, "".join(_lines(printed))) is not None


def steps(page: str) -> list[Step]:
    """Returns the commands of a page with their output, and checks its copies of files."""
    found: list[Step] = []
    heading = previous = ""
    for match in _HEADING_OR_BLOCK.finditer(page):
        line = page.count("\n", 0, match.start()) + 1
        kind, text = match["kind"], match["text"]
        if match["heading"]:
            heading = match["heading"]
        elif kind in {"sh", "sh repeat"}:
            found.append(Step(line, heading, text, kind == "sh repeat"))
        elif kind == "text" and previous in {"sh", "sh repeat"}:
            found[-1].output = text
        elif kind == "python":
            files = [file.read_text() for file in EXAMPLES.rglob("*.py")]
            assert text in files, f"{PAGE.name}:{line}: the program differs from its file in docs/examples"
        else:
            raise AssertionError(f"{PAGE.name}:{line}: nothing checks this block")
        previous = kind
    return found


def _lines(text: str) -> list[str]:
    return [" ".join(line.split()) + "\n" for line in text.splitlines() if line.strip()]
