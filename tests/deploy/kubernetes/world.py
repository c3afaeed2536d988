"""A Kubernetes for one test, and the release `klamm` in it."""

import base64
import functools
import json
import os
import shutil
import subprocess
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import tools
from cluster import image, network
from cluster.api import Object
from cluster.balancers import Balancers
from cluster.control_plane import ControlPlane
from cluster.history import History, is_broker
from cluster.isolation import isolated
from cluster.node import Node, provide_programs
from cluster.storage import Storage
from containers.cgroups import Cgroups, new_cgroups
from containers.host import system, temporary_folder
from runner import programs
from runner.programs import DEPLOY, ROOT, attempt, run

CHART = DEPLOY / "chart"
NAMESPACE = "streams"
BOOTSTRAP = f"klamm.{NAMESPACE}.svc.cluster.local"
# Only a failure takes this long.
LIMIT_SECONDS = 300
# A name begins with the letter of the zone.
THREE_NODES = ("a1", "b1", "c1")
SIX_NODES = (*THREE_NODES, "a2", "b2", "c2")

_Test = Callable[["World"], str | None]


def in_kubernetes(
    version: str = tools.NEWEST,
    helm: str = tools.HELM_4,
    nodes: tuple[str, ...] = THREE_NODES,
    gates: str = "",
    needs: tuple[Callable[[], object], ...] = (),
) -> Callable[[_Test], Callable[[], str | None]]:
    """Gives a test a `World`. `needs` fetch further tools: inside, there is no network."""

    def wrap(test: _Test) -> Callable[[], str | None]:
        def inside(folder: Path, cgroups: Cgroups) -> str | None:
            cgroups.join()
            world = World(folder, version, helm, gates)
            world.add_nodes(*nodes)
            result = test(world)
            world.check()
            return result

        @functools.wraps(test)
        def outside() -> str | None:
            _fetch_programs(version, helm)
            for fetch in needs:
                fetch()
            kept = ROOT / "target/kubernetes" / test.__name__
            shutil.rmtree(kept, ignore_errors=True)
            with temporary_folder() as root, new_cgroups(Path(root).name) as cgroups:
                folder = Path(root, "shared")
                folder.mkdir()
                try:
                    return isolated(lambda: inside(folder, cgroups))
                except AssertionError:
                    kept.mkdir(parents=True)
                    for log in folder.glob("*.log"):
                        shutil.copy(log, kept)
                    raise

        return outside

    return wrap


def _fetch_programs(version: str, helm: str) -> None:
    system()
    image.archive()
    tools.etcd()
    tools.coredns()
    tools.control_plane(version)
    tools.node(version)
    tools.kubectl(version)
    tools.helm(helm)


class World:
    """Has a namespace that admits only pods of the security level `restricted`. All nodes see `folder`."""

    def __init__(self, folder: Path, version: str, helm: str, gates: str) -> None:
        self.folder = folder
        self._helm = tools.helm(helm)
        self._kubectl = tools.kubectl(version)
        self._crashes: list[str] = []
        threading.excepthook = lambda crash: self._crashes.append("".join(traceback.format_exception(crash.exc_value)))
        os.umask(0o022)
        network.create(folder)
        provide_programs(folder, version)
        self._control_plane = ControlPlane(folder, version, gates)
        self.api = self._control_plane.api
        self.storage = Storage(self.api, folder)
        self._balancers = Balancers(self.api, self._control_plane.hosts_file)
        self.history = History(self.api, folder)
        self.nodes: dict[str, Node] = {}
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})
        threading.Thread(target=self._reconcile, daemon=True).start()
        self.eventually("the controllers run", lambda: self.names("serviceaccounts") and self.names("configmaps"))
        # The values of all later calls of Helm.
        self.values: Object = {"image": {"repository": image.REPOSITORY}}

    def check(self) -> None:
        assert not self._crashes, f"a thread has crashed\n{self._crashes[0]}"
        self._control_plane.check()

    def eventually[Value](self, what: str, find: Callable[[], Value | None]) -> Value:
        return programs.eventually(what, lambda: self.check() or find(), LIMIT_SECONDS)

    def _reconcile(self) -> None:
        while True:
            self.storage.reconcile()
            self._balancers.reconcile()
            for node in list(self.nodes.values()):
                self.history.keep_logs(node)
            time.sleep(0.25)

    def add_nodes(self, *names: str) -> None:
        """The test reaches services through the very first node, so that one has to stay up."""
        for name in names:
            node = Node(name, len(self.nodes), self.folder)
            self.nodes[name] = node
            node.start()
            if len(self.nodes) == 1:
                network.route(network.SERVICES, node.address)

        def untainted() -> set[str]:
            found = self.api.call("GET", "/api/v1/nodes")["items"]
            return {node["metadata"]["name"] for node in found if not node["spec"].get("taints")}

        self.eventually("the nodes are ready", lambda: untainted() >= set(names))

    # Helm and kubectl

    def try_helm(self, *words: object) -> subprocess.CompletedProcess[str]:
        return self._attempt(self._helm, *words)

    def helm(self, *words: object) -> str:
        return _output(self.try_helm(*words))

    def try_apply(self, *words: str, **values: Any) -> subprocess.CompletedProcess[str]:
        """Installs or upgrades the release. `values` count for this call only."""
        file = self.folder / "values.json"
        file.write_text(json.dumps(self.values | values))
        return self.try_helm("upgrade", "--install", "klamm", CHART, "--values", file, *words)

    def apply(self, *words: str, **values: Any) -> None:
        """Installs or upgrades the release, and waits until the cluster is healthy. `values` stay."""
        self.values |= values
        _output(self.try_apply("--wait", *words))
        self.await_health()

    def try_kubectl(self, *words: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return self._attempt(self._kubectl, *words, stdin=stdin)

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return _output(self.try_kubectl(*words, stdin=stdin))

    def _attempt(self, program: Path, *words: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
        variables = {"KUBECONFIG": self._control_plane.kubeconfig, "HOME": self.folder}
        done = attempt(program, "--namespace", NAMESPACE, *words, stdin=stdin, limit=3 * LIMIT_SECONDS, **variables)
        self.check()
        return done

    # Objects of the namespace

    def objects(self, kind: str, group: str = "api/v1") -> dict[str, Object]:
        found = self.api.call("GET", f"/{group}/namespaces/{NAMESPACE}/{kind}")
        return {one["metadata"]["name"]: one for one in found["items"]}

    def names(self, kind: str, group: str = "api/v1") -> set[str]:
        return set(self.objects(kind, group))

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.objects("secrets")[name]["data"].items()}

    def put_secret(self, name: str, data: dict[str, str]) -> None:
        kind = "kubernetes.io/tls" if "tls.key" in data else "Opaque"
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": kind, "stringData": data}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(secret))

    def install_definitions(self) -> None:
        """Those of cert-manager and the Prometheus operator, without their controllers."""
        self.kubectl("create", *(f"--filename={file}" for file in tools.definitions()))
        self.kubectl("wait", "--for=condition=Established", "customresourcedefinitions", "--all", "--timeout=5m")

    def pod_ids(self) -> dict[str, str]:
        """The uid of each broker's pod, which changes when the pod is replaced."""
        pods = self.objects("pods").items()
        return {name: pod["metadata"]["uid"] for name, pod in pods if is_broker(name)}

    def cordon(self, *nodes: str, is_on: bool = True) -> None:
        self.kubectl("cordon" if is_on else "uncordon", *nodes)

    def node_of(self, pod: str) -> str:
        return self.objects("pods")[pod]["spec"]["nodeName"]

    def kill(self, pod: str) -> None:
        """Sends SIGKILL to its broker. No process outside this test is visible."""
        run("pkill", "-KILL", "--full", rf"klamm\.peer\.advertised={pod}\.")

    def lose_volumes(self, *pods: str) -> None:
        """Ends these pods without warning, and replaces their volumes as the manual says."""
        before = {pod: self.pod_ids()[pod] for pod in pods}
        self.kubectl("delete", "--wait=false", *(f"persistentvolumeclaim/data-{pod}" for pod in pods))
        for pod in pods:
            self.kill(pod)
        self.kubectl("delete", "--wait=false", "--grace-period=1", *(f"pod/{pod}" for pod in pods))
        self.await_replacements(before)

    def await_replacements(self, old_ids: dict[str, str]) -> None:
        def are_new() -> bool:
            ids = self.pod_ids()
            return all(ids.get(pod, old_id) != old_id for pod, old_id in old_ids.items())

        self.eventually(f"there are new pods for {', '.join(old_ids)}", are_new)

    # Klamm

    def try_klamm(self, *words: object, pod: str = "klamm-0", stdin: str = "") -> subprocess.CompletedProcess[str]:
        return self.try_kubectl("exec", "--stdin", pod, "--", "klamm", *words, stdin=stdin)

    def klamm(self, *words: object, pod: str = "klamm-0", stdin: str = "") -> str:
        return _output(self.try_klamm(*words, pod=pod, stdin=stdin))

    def brokers(self) -> list[Object]:
        """The registered brokers, each with the name of its pod."""

        def ask() -> list[Object] | None:
            found = list(map(json.loads, self.klamm("cluster", "brokers", "--output=json").splitlines()))
            # On a busy machine, a report can come too late.
            return None if any(one["state"] == "silent" for one in found) else found

        brokers = self.eventually("all brokers report", ask)
        return [one | {"pod": one["machine"].partition(".")[0]} for one in brokers]

    def await_health(self) -> None:
        self.await_pods()
        self.klamm("cluster", "health", "--wait=4m")

    def await_pods(self) -> None:
        """Waits until the StatefulSet has exactly the pods that it should have, and all are ready."""

        def is_complete() -> bool:
            found = self.objects("statefulsets", "apis/apps/v1")["klamm"]
            counts = {found["status"].get(count) for count in ("replicas", "readyReplicas", "updatedReplicas")}
            is_current = found["status"].get("observedGeneration") == found["metadata"]["generation"]
            is_stopping = any("deletionTimestamp" in pod["metadata"] for pod in self.objects("pods").values())
            return is_current and counts == {found["spec"]["replicas"]} and not is_stopping

        self.eventually("all pods are ready", is_complete)

    def log(self, pod: str) -> str:
        found = self.objects("pods").get(pod)
        return self.history.log(found) if found else ""

    def await_log(self, pod: str, text: str) -> None:
        self.eventually(f"{pod} logs {text!r}", lambda: text in self.log(pod))


def _output(done: subprocess.CompletedProcess[str]) -> str:
    words = " ".join(map(str, done.args))
    assert done.returncode == 0, f"exit code {done.returncode}: {(done.stdout + done.stderr)[-3000:]}\n{words[:400]}"
    return done.stdout
