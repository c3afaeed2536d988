"""Stands in for a driver of zonal disks, such as EBS: a directory for each claim, in the zone of its first pod.

See kubernetes.io/docs/concepts/storage/storage-classes, "Volume binding mode".
"""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from cluster.api import Api, Object

ZONE = "topology.kubernetes.io/zone"
_DRIVER = "disks.test"


class Storage:
    def __init__(self, api: Api, folder: Path) -> None:
        self._api, self._folder = api, folder
        self._claims = api.watch("/api/v1/persistentvolumeclaims")
        meta = {"name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        storage_class = {"metadata": meta, "provisioner": _DRIVER, "volumeBindingMode": "WaitForFirstConsumer"}
        api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", storage_class)

    @contextlib.contextmanager
    def unavailable(self) -> Iterator[None]:
        """Meanwhile, the disks that exist now cannot be attached."""
        disks = list(self._folder.glob("pvc-*"))
        for disk in disks:
            disk.rename(disk.with_suffix(".away"))
        yield
        for disk in disks:
            disk.with_suffix(".away").rename(disk)

    def reconcile(self) -> None:
        for claim in self._claims.all():
            node = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
            directory = self._folder / f"pvc-{claim['metadata']['uid']}"
            if node and "volumeName" not in claim["spec"] and not directory.exists():
                # As on a new ext4.
                directory.mkdir(0o755)
                (directory / "lost+found").mkdir(0o700)
                self._create_volume(directory.name, claim, node)

    def _create_volume(self, name: str, claim: Object, node: str) -> None:
        spec = {
            "capacity": claim["spec"]["resources"]["requests"],
            "accessModes": claim["spec"]["accessModes"],
            "storageClassName": claim["spec"]["storageClassName"],
            "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
            "local": {"path": str(self._folder / name)},
        }
        zone = self._api.call("GET", f"/api/v1/nodes/{node}")["metadata"]["labels"][ZONE]
        term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
        self._api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})
