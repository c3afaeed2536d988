"""What has happened to the pods, as their kubelets report it, and the logs of their containers."""

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from cluster.api import Api, Object
from cluster.node import Node


class Event(NamedTuple):
    pod: str
    # "starts", "is ready", "is deleted", or "exits with" and a code.
    what: str


class History:
    def __init__(self, api: Api, folder: Path) -> None:
        self.events: list[Event] = []
        self._folder = folder
        self._noted: set[_Fact] = set()
        api.watch("/api/v1/pods", self._note)

    def of(self, *kinds: str, since: int = 0) -> list[Event]:
        """The events of brokers that begin with one of these texts."""
        return [event for event in self.events[since:] if is_broker(event.pod) and event.what.startswith(kinds)]

    def keep_logs(self, node: Node) -> None:
        """A kubelet deletes them with their pod."""
        with contextlib.suppress(FileNotFoundError):
            for log in [*node.logs.glob("*.log"), *node.logs.glob("pods/*/*/*.log")]:
                kept = self._folder / "_".join([node.name, *log.relative_to(node.logs).parts])
                if not kept.exists():
                    kept.hardlink_to(log)

    def log(self, pod: Object) -> str:
        """The output of all its containers, also of earlier attempts."""
        return "".join(log.read_text() for log in sorted(self._folder.glob(f"*{pod['metadata']['uid']}*.log")))

    def _note(self, pod: Object) -> None:
        name = pod["metadata"]["name"]
        for fact in _facts(pod):
            if fact not in self._noted:
                self._noted.add(fact)
                self.events.append(Event(name, fact.what))
                with (self._folder / "events.log").open("a") as log:
                    print(time.strftime("%T", time.gmtime()), name, fact.what, file=log)


def is_broker(pod: str) -> bool:
    return pod.removeprefix("klamm-").isdigit()


class _Fact(NamedTuple):
    # The id of the pod or container.
    subject: str
    what: str


def _facts(pod: Object) -> Iterator[_Fact]:
    if "deletionTimestamp" in pod["metadata"]:
        yield _Fact(pod["metadata"]["uid"], "is deleted")
    for container in pod["status"].get("containerStatuses", []):
        for state in [container["lastState"], container["state"]]:
            # The kubelet also reports the end of a container that it has never created.
            if "containerID" in (end := state.get("terminated", {})):
                yield _Fact(end["containerID"], f"exits with {end['exitCode']}")
        if "running" in container["state"]:
            yield _Fact(container["containerID"], "starts")
        if container["ready"]:
            yield _Fact(container["containerID"], "is ready")
