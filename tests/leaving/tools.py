"""Old client libraries, OpenTofu and Terraform's provider for Kafka, installed on first use."""

import functools
import json
import platform
import shutil
from pathlib import Path

from runner.install import HOME, digest, lock, once
from runner.programs import Skipped, need, run

CLIENTS = Path(__file__).parent / "clients"

# confluent-kafka 1.7 has no build for a later Python, and kafka-python 2.0.2 cannot be imported since 3.12.
OLD_PYTHON = "python=3.9"
OLD_PACKAGES = ["confluent-kafka==1.7.0", "kafka-python==2.0.2"]
OPENTOFU = "opentofu=1.11.5"
PROVIDER = "github.com/Mongey/terraform-provider-kafka@v0.13.1"


@functools.cache
def go_clients():
    """Returns the command that runs Sarama and kafka-go. Building takes a second if nothing has changed."""
    program = HOME / "old-go-clients"
    with lock(program.name):
        run(need("go"), "build", "-C", CLIENTS / "go", "-mod=readonly", "-o", program, ".", limit=None)
    return [program]


def kafka_node():
    """Returns the command that runs kafka-node."""
    files = [CLIENTS / "node" / name for name in ["package.json", "package-lock.json"]]

    def install(folder):
        for file in files:
            shutil.copy(file, folder)
        # The optional package is snappy, whose native code does not compile with a current Node.
        run(need("npm"), "ci", "--omit=optional", "--ignore-scripts", "--no-audit", cwd=folder, limit=None)

    modules = once(f"kafka-node-{digest(files[1].read_text())}", install) / "node_modules"
    return ["env", f"NODE_PATH={modules}", need("node"), "--no-deprecation", CLIENTS / "node/client.js"]


def python_clients():
    """Returns the command that runs confluent-kafka and kafka-python."""

    def install(folder):
        _conda(folder, OLD_PYTHON, "pip")
        run(folder / "env/bin/python", "-m", "pip", "install", "-q", "--only-binary=:all:", *OLD_PACKAGES, limit=None)

    folder = once(f"old-python-{digest(' '.join([OLD_PYTHON, *OLD_PACKAGES]))}", install)
    return [folder / "env/bin/python", CLIENTS / "old_python.py"]


def opentofu():
    return once(OPENTOFU.replace("=", "-"), lambda folder: _conda(folder, "--no-deps", OPENTOFU)) / "env/bin/tofu"


def provider():
    """Returns the folder with the program `terraform-provider-kafka`."""

    def build(folder):
        # `go install` refuses this module, because its `go.mod` replaces a dependency.
        source = json.loads(run(need("go"), "mod", "download", "-json", PROVIDER, cwd=folder, limit=None))["Dir"]
        run("go", "build", "-C", source, "-ldflags=-s", "-o", folder / "terraform-provider-kafka", ".", limit=None)

    return once(PROVIDER.rpartition("/")[2].replace("@", "-"), build)


def _conda(folder, *words):
    """Installs packages from conda-forge into the subfolder `env`."""
    if platform.machine() != "x86_64":
        raise Skipped("needs x86_64, for which these versions are built")
    if not shutil.which("micromamba"):
        raise Skipped("needs `micromamba`: install it; Debian has no package, so `cargo ci --install` cannot")
    work = folder / "work"
    shutil.rmtree(folder / "env", ignore_errors=True)
    create = ["create", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix", folder / "env"]
    run("micromamba", *create, *words, limit=None, MAMBA_ROOT_PREFIX=work, CONDA_PKGS_DIRS=work / "packages", HOME=work)
    shutil.rmtree(work)
