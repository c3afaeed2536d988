"""A bridge that connects the nodes with the test, which also runs the control plane. There is no route to elsewhere."""

import ipaddress
from pathlib import Path

from containers.host import Host
from runner.programs import run

MACHINES = ipaddress.ip_network("10.77.0.0/24")
PODS = ipaddress.ip_network("10.244.0.0/16")
SERVICES = ipaddress.ip_network("10.96.0.0/16")
LOAD_BALANCERS = ipaddress.ip_network("192.0.2.0/24")
# The address of the test.
GATEWAY = str(MACHINES[1])


def create(folder: Path) -> None:
    """Sets up the bridge, and makes this process use the cluster's DNS. Only for a process that is isolated."""
    (folder / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")
    run("mount", "--bind", folder / "resolv.conf", "/etc/resolv.conf")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    run("ip", "link", "set", "lo", "up")
    # Without a hardware address of its own, a bridge changes it with its ports.
    run("ip", "link", "add", "lan", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{GATEWAY}/{MACHINES.prefixlen}", "dev", "lan")


def connect(host: Host, address: str) -> None:
    port = f"host{host.pid}"
    run("ip", "link", "add", port, "master", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", host.pid)
    run(*host.inside("ip", "address", "add", f"{address}/{MACHINES.prefixlen}", "dev", "eth0"))
    run(*host.inside("ip", "link", "set", "eth0", "up"))
    run(*host.inside("ip", "route", "add", "default", "via", GATEWAY))


def route(destination: object, machine: str) -> None:
    run("ip", "route", "replace", destination, "via", machine)
