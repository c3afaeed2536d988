"""Network namespaces that stand for availability zones.

    zone 0     zone 1     zone 2
    eth0 ----- eth0 ----- eth0                  between zones: counted, and can be cut
    eth1 ----- eth1 ----- eth1 ----- outside    the test itself, and its object store

The namespaces have no names, so the kernel removes them with their last process. The machine's own network is not
changed, and cannot be reached from them: install all tools first.
"""

import contextlib
import json
import os
from pathlib import Path

from runner.programs import Skipped, need, run

OUTSIDE_ADDRESS = "10.79.0.254"

_OWN_NAMESPACE = Path("/proc/thread-self/ns/net")


class Loopback:
    """The host of a broker that needs no network of its own."""

    address = "127.0.0.1"

    def entered(self):
        return contextlib.nullcontext()


LOOPBACK = Loopback()


class Namespace:
    def __init__(self):
        with _returning():
            try:
                os.unshare(os.CLONE_NEWNET)
            except OSError as error:
                raise Skipped(f"needs root and network namespaces: {error.strerror}") from error
            self._descriptor = os.open(_OWN_NAMESPACE, os.O_RDONLY)
            _ip("link set lo up")

    @contextlib.contextmanager
    def entered(self):
        """Moves the calling thread here. Threads and processes that it starts meanwhile stay here."""
        with _returning():
            os.setns(self._descriptor, os.CLONE_NEWNET)
            yield

    def close(self):
        os.close(self._descriptor)


class Zone(Namespace):
    """A host that is connected to both bridges of the calling thread's namespace."""

    def __init__(self, number):
        super().__init__()
        self.address = f"10.78.0.{number + 1}"
        second_address = f"10.79.0.{number + 1}"
        path = f"/proc/{os.getpid()}/fd/{self._descriptor}"
        for bridge, device, address in [("zones", "eth0", self.address), ("outside", "eth1", second_address)]:
            _ip(f"link add name {bridge}{number} type veth peer name {device} netns {path}")
            _ip(f"link set {bridge}{number} master {bridge} up")
            with self.entered():
                _ip(f"address add {address}/24 dev {device}")
                _ip(f"link set {device} up")
        _ip(f"route add {self.address} via {second_address}")

    def sent_bytes(self):
        """Returns the bytes that have left for other zones, according to the kernel."""
        with self.entered():
            (device,) = json.loads(_ip("-statistics -json link show eth0"))
        return device["stats64"]["tx"]["bytes"]

    @contextlib.contextmanager
    def deaf_to(self, zones):
        """Drops all packets from these zones, so that nobody gets an error."""
        senders = ", ".join(zone.address for zone in zones)
        chain = f"chain input {{ type filter hook input priority 0; ip saddr {{ {senders} }} drop; }}"
        with self.entered():
            run(need("nft"), f"table inet faults {{ {chain}; }}")
        yield
        with self.entered():
            run("nft", "delete table inet faults")


@contextlib.contextmanager
def zones(count):
    """Creates zones, and moves the calling thread to the host outside of them."""
    need("ip")
    with contextlib.closing(Namespace()) as outside, outside.entered(), contextlib.ExitStack() as stack:
        for bridge in ["zones", "outside"]:
            _ip(f"link add name {bridge} up type bridge")
        _ip(f"address add {OUTSIDE_ADDRESS}/24 dev outside")
        yield [stack.enter_context(contextlib.closing(Zone(number))) for number in range(count)]


@contextlib.contextmanager
def _returning():
    home = os.open(_OWN_NAMESPACE, os.O_RDONLY)
    try:
        yield
    finally:
        # Without root, a thread may not even enter the namespace in which it is.
        if not os.path.samestat(os.fstat(home), _OWN_NAMESPACE.stat()):
            os.setns(home, os.CLONE_NEWNET)
        os.close(home)


def _ip(line):
    return run("ip", *line.split())
