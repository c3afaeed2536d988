"""The tutorial works as written, and the test notices if it does not."""

import re
import shutil
import sys
import tempfile
from pathlib import Path

import page
import terminal
from runner.install import digest, once
from runner.programs import ROOT, need, run
from runner.suite import scratch

TEXT = page.PAGE.read_text()
CLIENTS = ROOT / "tests/conformance/clients"


def test_short_page_works_without_java_and_go():
    return follow([step for step in page.steps(TEXT) if step.heading not in {"Java", "Go"}], **offline_tools())


def test_whole_page_works():
    # Fills the caches of Maven and Go.
    copy = shutil.copytree(page.EXAMPLES, scratch() / "examples")
    run(need("mvn"), "--batch-mode", "dependency:copy-dependencies", cwd=copy / "java", limit=None)
    run(need("go"), "mod", "download", cwd=copy / "go", limit=None)
    return follow(page.steps(TEXT), **offline_tools())


def test_short_mistakes_in_the_page_are_found():
    beginning = TEXT[: TEXT.index("## A client program")]
    for old, new, message in [
        ("consume greetings --exit-at-end", "consume greetings --exit-at-last", "FAILED with 2"),
        ("broker=$!", "false | true", "FAILED with 1"),
        ("topic greetings created", "topic greetings made", "the output differs"),
        ("\nhello\n```", "\n```", "the output differs"),
        ("```sh\nexport", "```bash\nexport", "nothing checks this block"),
        ("## The first record", "```python\nprint()\n```", "differs from its file"),
    ]:
        assert old in beginning, old
        try:
            found = follow(page.steps(beginning.replace(old, new)))
        except AssertionError as error:
            found = str(error)
        assert message in found, f"{new!r} is not found: {found}"


def test_short_examples_use_the_clients_of_the_conformance_tests():
    for pattern, ours, theirs in [
        (r"confluent-kafka==\S+", page.PAGE, "python/requirements.txt"),
        (r"kafka-clients</artifactId>\s*<version>.*", page.EXAMPLES / "java/pom.xml", "maven/java-new/pom.xml"),
        (r"franz-go v\S+", page.EXAMPLES / "go/go.mod", "go/go.mod"),
    ]:
        version = re.search(pattern, (CLIENTS / theirs).read_text())[0]
        assert re.findall(pattern, ours.read_text()) == [version], f"{ours} needs {version}"


def follow(steps, **variables):
    with terminal.opened(**variables) as shell:
        for step in steps:
            shell.follow(step)
    return f"{len(steps)} blocks of commands work as shown"


def offline_tools():
    """Returns the variables with which pip and DuckDB work without a network."""
    return offline_pip() | {"DUCKDB_HOME": duckdb_home()}


def offline_pip():
    """Downloads the packages that the page installs, and returns the variables with which pip finds them."""
    packages = re.findall(r"[\w-]+==[\d.]+", TEXT)
    download = [sys.executable, "-m", "pip", "download", *packages, "--dest"]
    wheels = once(f"wheels-{digest(f'{packages} {sys.version}')}", lambda folder: run(*download, folder, limit=None))
    return {"PIP_NO_INDEX": 1, "PIP_FIND_LINKS": wheels}


def duckdb_home():
    """Returns a home directory with the extensions that DuckDB would download to read an Iceberg table."""
    version = re.search(r"duckdb-cli==([\d.]+)", TEXT)[1]
    packages = [f"duckdb-extension-{name}=={version}" for name in ["avro", "httpfs", "iceberg"]]

    def install(home):
        with tempfile.TemporaryDirectory() as venv:
            run(sys.executable, "-m", "venv", venv)
            run(f"{venv}/bin/pip", "install", "--no-deps", f"duckdb-cli=={version}", *packages, limit=None)
            for extension in Path(venv, "lib").rglob("*.duckdb_extension"):
                run(f"{venv}/bin/duckdb", "-c", f"FORCE INSTALL '{extension}'", HOME=home)

    return once(f"duckdb-home-{version}", install)
