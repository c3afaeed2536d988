"""The Kafka modules of Testcontainers. Each program in `modules/` starts the image that its first argument names, and
runs the other arguments as a command, with the broker's address in KLAMM_BOOTSTRAP."""

import shutil
import sys
from pathlib import Path

from containers.engine import DEV_IMAGE, empty_engine
from runner.install import digest, once
from runner.programs import binary, need, run

MODULES = Path(__file__).parents[1] / "modules"
ROUND_TRIP = 'echo "a record" | "$0" produce t && "$0" consume t --group g --exit-at-end'


def installed(language, program, *arguments):
    source = MODULES / language

    def install(folder):
        shutil.copytree(source, folder, dirs_exist_ok=True)
        run(need(program), *arguments, cwd=folder, limit=None)

    content = "".join(file.read_text() for file in sorted(source.iterdir()))
    return once(f"testcontainers-{language}-{digest(content)}", install)


def check(*program, containers=1):
    with empty_engine() as engine:
        output = run(
            *engine.host.in_network(*program, DEV_IMAGE, "sh", "-c", ROUND_TRIP, binary()),
            DOCKER_HOST=engine.address,
            TESTCONTAINERS_HOST_OVERRIDE="127.0.0.1",
            # Both would pull further images.
            TESTCONTAINERS_RYUK_DISABLED="true",
            TESTCONTAINERS_CHECKS_DISABLE="true",
        )
        assert output.splitlines().count("a record") == containers, output


def test_python():
    check(sys.executable, MODULES / "start.py")


def test_java():
    folder = installed("java", "mvn", "-q", "-B", "dependency:copy-dependencies")
    options = ["-XX:TieredStopAtLevel=1", f"-Duser.home={folder}", "-cp", folder / "target/dependency/*"]
    check("java", *options, folder / "Start.java", containers=2)


def test_node():
    check("node", installed("node", "npm", "install", "--ignore-scripts", "--no-audit", "--no-fund") / "start.mjs")


def test_go():
    check(installed("go", "go", "build", "-mod=mod", "-o", "start") / "start")
