"""Fetches the programs and definitions of others, once."""

import json
import platform
import shutil
from pathlib import Path

from runner.install import go_program, once
from runner.programs import Skipped, need, run

HELM_3, HELM_4 = "3.19.0", "4.2.0"
# The oldest that Chart.yaml accepts, and the newest that conda-forge has.
OLDEST, NEWEST = "1.30.3", "1.34.3"

_DEFINITIONS = {
    "github.com/cert-manager/cert-manager@v1.19.1": [
        "deploy/crds/cert-manager.io_certificates.yaml",
        "deploy/crds/cert-manager.io_issuers.yaml",
    ],
    "github.com/prometheus-operator/prometheus-operator@v0.86.1": [
        "example/prometheus-operator-crd/monitoring.coreos.com_podmonitors.yaml",
        "example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml",
    ],
}


def helm(version: str) -> Path:
    return _conda("kubernetes-helm", version, "helm") / "helm"


def kubectl(version: str) -> Path:
    return _conda("kubernetes-client", version, "kubectl") / "kubectl"


def etcd() -> Path:
    return _conda("etcd", "3.4.16", "etcd") / "etcd"


def control_plane(version: str) -> Path:
    """Returns the folder with the three programs."""
    return _conda("kubernetes-server", version, "kube-apiserver", "kube-controller-manager", "kube-scheduler")


def node(version: str) -> Path:
    """Returns the folder with the two programs."""
    return _conda("kubernetes-node", version, "kubelet", "kube-proxy")


def coredns() -> Path:
    return _conda("coredns", "1.8.4", "coredns") / "coredns"


def definitions() -> list[Path]:
    """Returns the files with the custom resource definitions of cert-manager and the Prometheus operator."""

    def fetch(folder: Path) -> None:
        for module, files in _DEFINITIONS.items():
            source = json.loads(run(need("go"), "mod", "download", "-json", module, cwd=folder, limit=None))["Dir"]
            for file in files:
                shutil.copyfile(Path(source, file), folder / Path(file).name)

    versions = "-".join(module.partition("@")[2] for module in _DEFINITIONS)
    return sorted(once(f"kubernetes-definitions-{versions}", fetch).glob("*.yaml"))


def s3_server() -> Path:
    return go_program("versitygw")


def _conda(package: str, version: str, *programs: str) -> Path:
    """Keeps only these programs of a package. They need none of its dependencies."""
    if platform.machine() != "x86_64":
        raise Skipped("needs x86_64, for which conda-forge has these versions")

    def fetch(folder: Path) -> None:
        if not shutil.which("micromamba"):
            raise Skipped("needs `micromamba`: install it; Debian has no package, so `cargo ci --install` cannot")
        work = folder / "work"
        shutil.rmtree(work, ignore_errors=True)
        words = ["create", "--yes", "--no-deps", "--override-channels", "--channel", "conda-forge"]
        variables = {"MAMBA_ROOT_PREFIX": work, "CONDA_PKGS_DIRS": work / "packages", "HOME": work}
        run("micromamba", *words, "--prefix", work / "env", f"{package}=={version}", limit=None, **variables)
        for program in programs:
            (work / "env/bin" / program).rename(folder / program)
        shutil.rmtree(work)

    return once(f"{package}-{version}", fetch)
