"""Combines each recipe of docs/iam.md with the program `echo` in its language. Each function returns a command."""

import shutil
from pathlib import Path

from runner import install
from runner.programs import need, run

from . import manual

HERE = Path(__file__).parent


def java(folder):
    pom = HERE / "java/pom.xml"
    copy = [need("mvn"), "-q", "-B", "dependency:copy-dependencies", "-f", pom]
    cache = install.once(
        f"iam-java-{install.digest(pom.read_text())}", lambda cache: run(*copy, f"-Dcache={cache}", limit=None)
    )
    jars = cache / "iam/*"
    (folder / "IamLogin.java").write_text(manual.block("iam.md", "Java", "java"))
    (folder / "login.properties").write_text(manual.block("iam.md", "Java", "properties"))
    run(need("javac"), "-cp", jars, "-d", folder, folder / "IamLogin.java", HERE / "java/Echo.java")
    options = ["-Xmx256M", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    return ["java", *options, "-cp", f"{jars}:{folder}", "Echo"]


def python(folder):
    (folder / "login.py").write_text(manual.block("iam.md", "Python", "python"))
    return [install.python(HERE / "python/requirements.txt"), shutil.copy(HERE / "python/echo.py", folder)]


def node(folder):
    def download(cache):
        shutil.copytree(HERE / "node", cache, dirs_exist_ok=True)
        run(need("npm"), "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=cache, limit=None)

    cache = install.once(f"iam-node-{install.digest((HERE / 'node/package-lock.json').read_text())}", download)
    shutil.copytree(HERE / "node", folder, dirs_exist_ok=True)
    (folder / "node_modules").symlink_to(cache / "node_modules")
    (folder / "login.js").write_text(manual.block("iam.md", "Node", "js"))
    return [need("node"), folder / "echo.js"]


def go(folder):
    shutil.copytree(HERE / "go", folder, dirs_exist_ok=True)
    (folder / "login.go").write_text(manual.block("iam.md", "Go", "go"))
    run(need("go"), "build", "-C", folder, "-mod=readonly", "-buildvcs=false", "-o", "echo", ".", limit=None)
    return [folder / "echo"]


RECIPES = [java, python, node, go]
