"""Programs that the checks need, installed on first use."""

from runner.install import digest, once
from runner.programs import ROOT, run

JAVA = ROOT / "tests/archive/java"


def jars(program):
    """Returns the class path of `spark`, of Iceberg's `sink`, of `debezium`, or of the serializers for `glue`."""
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
