"""Reads sections, code blocks and tables from the manual."""

import re

from runner.programs import ROOT


def section(page, heading):
    """Returns the text between a heading and the next one."""
    text = (ROOT / "docs" / page).read_text()
    found = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", text, re.DOTALL | re.MULTILINE)
    assert found, f"{page} has no section {heading}"
    return found[1]


def blocks(page, heading, language):
    return re.findall(rf"^```{language}\n(.*?)^```", section(page, heading), re.DOTALL | re.MULTILINE)


def block(page, heading, language):
    (only,) = blocks(page, heading, language)
    return only


def table(page, heading):
    """Returns the cells of each row of the section's table, without its header."""
    rows = re.findall(r"^\|(.*)\|$", section(page, heading), re.MULTILINE)[2:]
    assert rows, f"{page} has no table in the section {heading}"
    return [[cell.strip() for cell in row.split("|")] for row in rows]


def properties(text):
    return dict(line.split("=", 1) for line in text.splitlines() if line and not line.startswith("#"))
