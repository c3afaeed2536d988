"""A client for the API server."""

import http.client
import json
import ssl
import threading
from collections.abc import Callable
from typing import Any

Object = dict[str, Any]


class Refused(Exception):
    def __init__(self, status: int, text: str) -> None:
        super().__init__(f"{status}: {text}")
        self.status = status


class Api:
    def __init__(self, host: str, port: int, ca: str, token: str) -> None:
        self._address, self._token = (host, port), token
        self._tls = ssl.create_default_context(cadata=ca)
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """PATCH sends a JSON merge patch."""
        with self._open(method, path, body) as response:
            return json.load(response)

    def is_ready(self) -> bool:
        try:
            with self._open("GET", "/readyz"):
                return True
        except OSError, Refused:
            return False

    def watch(self, path: str, on_change: Callable[[Object], None] = lambda _: None) -> Cache:
        return Cache(self, path, on_change)

    def _open(self, method: str, path: str, body: Object | None = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection(*self._address, context=self._tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind, "Connection": "close"}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        if response.status >= 400:
            raise Refused(response.status, f"{method} {path}: {response.read().decode()}")
        return response


class Cache:
    """The objects of one kind, kept current by a watch.

    See kubernetes.io/docs/reference/using-api/api-concepts, "Efficient detection of changes"."""

    def __init__(self, api: Api, path: str, on_change: Callable[[Object], None]) -> None:
        self._api = api
        self._path = path
        self._on_change = on_change
        threading.Thread(target=self._follow, args=[self._list()], daemon=True).start()

    def all(self) -> list[Object]:
        return list(self._objects.values())

    def get(self, namespace: str | None, name: str) -> Object | None:
        return self._objects.get((namespace, name))

    def _list(self) -> str:
        found = self._api.call("GET", self._path)
        self._objects = {_key(one): one for one in found["items"]}
        return found["metadata"]["resourceVersion"]

    def _follow(self, version: str) -> None:
        while True:
            for line in self._api._open("GET", f"{self._path}?watch=true&resourceVersion={version}"):
                event = json.loads(line)
                if event["type"] == "ERROR":
                    break
                self._on_change(event["object"])
                if event["type"] == "DELETED":
                    self._objects.pop(_key(event["object"]), None)
                else:
                    self._objects[_key(event["object"])] = event["object"]
            version = self._list()


def _key(one: Object) -> tuple[str | None, str]:
    return one["metadata"].get("namespace"), one["metadata"]["name"]
