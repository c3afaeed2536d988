"""A host with containerd, runc, a kubelet and kube-proxy.

Their settings follow kubernetes.io/docs/tasks/administer-cluster/kubelet-in-userns.
"""

import json
import resource
import shutil
import uuid
from pathlib import Path

import tools
from cluster import image, network
from cluster.api import Object
from cluster.storage import ZONE
from containers.host import Host
from runner.programs import attempt, eventually, run

_CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{image.PAUSE}"
disable_apparmor = true
restrict_oom_score_adj = true
disable_hugetlb_controller = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
"""
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "featureGates": {"KubeletInUserNamespace": True},
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [network.GATEWAY],
    "clusterDomain": "cluster.local",
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
    # Other programs may have used up most of this machine's disk, and a deleted image cannot be pulled again.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "1Gi"},
    # How soon a changed secret reaches its pods.
    "syncFrequency": "10s",
}


def provide_programs(shared: Path, version: str) -> None:
    """Copies what the nodes need to where they see it."""
    for program in ["kubelet", "kube-proxy"]:
        shutil.copy(tools.node(version) / program, shared)
    shutil.copy(image.archive(), shared / "images.tar")


def zone_of(node: str) -> str:
    """The node a1 is in zone-a."""
    return f"zone-{node[0]}"


class Node:
    def __init__(self, name: str, number: int, shared: Path) -> None:
        """`shared` has the kubeconfig, and the result of `provide_programs`."""
        self.name = name
        self.address = str(network.MACHINES[10 + number])
        self._pod_network = list(network.PODS.subnets(new_prefix=24))[number]
        self._machine_id = uuid.uuid4().hex
        self._host = Host(shared.parent / name, shared, has_user_namespace=True)
        self.logs = self._host.folder / "var/log"

    def start(self) -> None:
        host = self._host
        host.start()
        network.connect(host, self.address)
        network.route(self._pod_network, self.address)
        self._write_settings()
        host.start_daemon("containerd")
        eventually("containerd answers", lambda: attempt(*host.inside("ctr", "version")).returncode == 0)
        run(*host.inside("ctr", "--namespace=k8s.io", "images", "import", host.shared / "images.tar"))
        name = f"--hostname-override={self.name}"
        identity = [name, f"--node-ip={self.address}", f"--node-labels={ZONE}={zone_of(self.name)}"]
        settings = ["--config=/etc/kubelet.json", f"--kubeconfig={host.shared}/kubeconfig"]
        host.start_daemon(host.shared / "kubelet", *identity, *settings)
        host.start_daemon(host.shared / "kube-proxy", name, "--config=/etc/kube-proxy.json")

    def kill(self) -> None:
        """Ends all its processes without warning."""
        self._host.close()

    def _write_settings(self) -> None:
        plugin = {
            "type": "ptp",
            "ipam": {"type": "host-local", "subnet": str(self._pod_network), "routes": [{"dst": "0.0.0.0/0"}]},
        }
        files = {
            "machine-id": self._machine_id,
            "containerd/config.toml": _CONTAINERD,
            "cni/net.d/10-pods.conflist": json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [plugin]}),
            "kubelet.json": json.dumps(_KUBELET),
            "kube-proxy.json": json.dumps(self._proxy_settings()),
        }
        for name, text in files.items():
            file = self._host.folder / "etc" / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        run(*self._host.inside("sysctl", "--write", "net.ipv4.ip_forward=1"))

    def _proxy_settings(self) -> Object:
        return {
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
            "kind": "KubeProxyConfiguration",
            "clientConnection": {"kubeconfig": str(self._host.shared / "kubeconfig")},
            "mode": "iptables",
            "clusterCIDR": str(network.PODS),
            "oomScoreAdj": 0,
            "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
        }
