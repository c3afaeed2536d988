"""Programs that the checks need, installed on first use."""

from runner.install import HOME, digest, lock, once
from runner.programs import ROOT, run

JAVA = ROOT / "tests/archive/java"
GO_CLIENTS = ROOT / "tests/conformance/clients/go"


def go_reader():
    """Builds a consumer that uses franz-go. This takes a second if nothing has changed."""
    with lock("reader"):
        run("go", "build", "-C", GO_CLIENTS, "-mod=readonly", "-o", HOME / "reader", "./cmd/reader", limit=None)
    return HOME / "reader"


def jars(program):
    """Returns the class path of `spark`, of Iceberg's `sink`, or of the serializers for `glue`."""
    pom = JAVA / program / "pom.xml"
    copy = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-f", pom]
    name = f"{program}-{digest(pom.read_text())}"
    return once(name, lambda folder: run(*copy, f"-DoutputDirectory={folder}", limit=None)) / "*"


def trino():
    """Returns the path of Trino. Downloads about one gigabyte."""

    def download(folder):
        copy = ["mvn", "-q", "-B", "dependency:copy", "-Dartifact=io.trino:trino-server:476:tar.gz"]
        run(*copy, f"-DoutputDirectory={folder}", limit=None)
        run("tar", "-C", folder, "-xzf", folder / "trino-server-476.tar.gz", limit=None)
        (folder / "trino-server-476.tar.gz").unlink()

    return once("trino-476", download) / "trino-server-476"
