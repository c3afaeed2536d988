"""Starts etcd, the API server, the controller manager, the scheduler and CoreDNS."""

import json
import secrets
import subprocess
from pathlib import Path

import tools
from certificates import Authority
from cluster.api import Api
from cluster.network import GATEWAY, SERVICES
from runner.programs import eventually

PORT = 6443
# With the cache and the TTL that EKS has.
_COREFILE = f""".:53 {{
    bind {GATEWAY}
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig kubeconfig
    }}
    hosts hosts example.test {{
        reload 1s
    }}
    cache 30
}}"""


class ControlPlane:
    def __init__(self, folder: Path, version: str, gates: str) -> None:
        self._folder, self._processes = folder, {}
        programs, authority, token = tools.control_plane(version), Authority(), secrets.token_hex()
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(_kubeconfig(folder, token)))
        for name, text in authority.issue(GATEWAY, str(SERVICES[1])).items():
            (folder / name).write_text(text)
        (folder / "tokens").write_text(f"{token},tester,tester,system:masters\n")
        self.api = Api(GATEWAY, PORT, authority.pem, token)

        self._start(tools.etcd(), "--data-dir=etcd", "--unsafe-no-fsync")
        self._start(
            programs / "kube-apiserver",
            *["--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={GATEWAY}", f"--secure-port={PORT}"],
            *["--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", f"--service-cluster-ip-range={SERVICES}"],
            *["--service-account-key-file=tls.key", "--service-account-signing-key-file=tls.key"],
            *["--service-account-issuer=https://kubernetes.default.svc", f"--feature-gates={gates}"],
            *["--token-auth-file=tokens", "--authorization-mode=RBAC", "--enable-priority-and-fairness=false"],
            "--kubelet-preferred-address-types=InternalIP",
        )
        eventually("the API server is ready", lambda: self.check() or self.api.is_ready(), seconds=300)
        common = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"]
        self._start(programs / "kube-scheduler", *common)
        self._start(programs / "kube-controller-manager", *common, "--root-ca-file=ca.crt")
        # For names outside the cluster.
        self.hosts_file = folder / "hosts"
        self.hosts_file.touch()
        (folder / "Corefile").write_text(_COREFILE)
        self._start(tools.coredns())

    def check(self) -> None:
        """Fails if one of the programs has ended."""
        for name, process in self._processes.items():
            assert process.poll() is None, f"{name} has ended: {(self._folder / f'{name}.log').read_text()[-2000:]}"

    def _start(self, program: Path, *arguments: str) -> None:
        with (self._folder / f"{program.name}.log").open("w") as log:
            self._processes[program.name] = subprocess.Popen(
                [program, *arguments], cwd=self._folder, env={}, stdout=log, stderr=log
            )


def _kubeconfig(folder: Path, token: str) -> dict[str, object]:
    cluster = {"server": f"https://{GATEWAY}:{PORT}", "certificate-authority": str(folder / "ca.crt")}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
