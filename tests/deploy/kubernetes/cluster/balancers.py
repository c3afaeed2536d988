"""Stands in for a cloud's load balancers and for ExternalDNS.

A service gets an address, which is routed to a node with one of its endpoints. From there, kube-proxy does the work.
"""

from pathlib import Path

from cluster import network
from cluster.api import Api, Object

_HOST_NAME = "external-dns.alpha.kubernetes.io/hostname"


class Balancers:
    def __init__(self, api: Api, hosts_file: Path) -> None:
        self._api = api
        self._hosts_file = hosts_file
        self._services = api.watch("/api/v1/services")
        self._slices = api.watch("/apis/discovery.k8s.io/v1/endpointslices")
        self._nodes = api.watch("/api/v1/nodes")
        # Both by the name of the service.
        self._addresses: dict[str, str] = {}
        self._targets: dict[str, str] = {}

    def reconcile(self) -> None:
        for service in self._services.all():
            if service["spec"]["type"] == "LoadBalancer" and service["metadata"]["name"] not in self._addresses:
                self._provision(service["metadata"])
        for service, address in self._addresses.items():
            nodes = self._nodes_with_endpoints(service)
            if nodes and self._targets.get(service) not in nodes:
                self._targets[service] = nodes[0]
                network.route(address, self._nodes.get(None, nodes[0])["status"]["addresses"][0]["address"])

    def _provision(self, metadata: Object) -> None:
        address = str(network.LOAD_BALANCERS[len(self._addresses) + 1])
        self._addresses[metadata["name"]] = address
        path = f"/api/v1/namespaces/{metadata['namespace']}/services/{metadata['name']}/status"
        self._api.call("PATCH", path, {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
        with self._hosts_file.open("a") as hosts:
            print(address, metadata["annotations"][_HOST_NAME], file=hosts)

    def _nodes_with_endpoints(self, service: str) -> list[str]:
        return [
            endpoint["nodeName"]
            for endpoints in self._slices.all()
            if endpoints["metadata"]["labels"]["kubernetes.io/service-name"] == service
            for endpoint in endpoints["endpoints"] or []
            if endpoint["conditions"]["ready"]
        ]
