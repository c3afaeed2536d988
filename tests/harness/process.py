"""Processes that end with their check, even if it crashes."""

import itertools
import os
import pathlib
import signal
import socket
import subprocess

from runner.programs import environment, eventually

# The ports to choose from. They are below the range from which the kernel takes ports for outgoing connections.
PORTS = range(20_000, 30_000)

# The UDP ports with the numbers of the TCP ports that this process has taken.
_reservations = []
_tried = itertools.count()


def free_port():
    """Returns a free TCP port, and reserves it for this process by opening the UDP port with the same number, as
    `tests/support/src/ports.rs` does. The kernel releases it when the process ends."""
    while True:
        port = PORTS[(os.getpid() * 61 + next(_tried)) % len(PORTS)]
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.0.0.1", port))
            with socket.create_server(("127.0.0.1", port)):
                _reservations.append(reservation)
                return port
        except OSError:
            reservation.close()


def answers(port, host="127.0.0.1"):
    with socket.socket() as connection:
        return connection.connect_ex((host, port)) == 0


class Process:
    """A running process that writes its output to a log file."""

    def __init__(self, words, log, **options):
        words = ["setpriv", "--pdeathsig", "KILL", "--", *map(str, words)]
        options.setdefault("env", environment())
        self.log = log
        with pathlib.Path(log).open("ab") as output:
            self._child = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=output, **options)

    @property
    def pid(self):
        return self._child.pid

    def cpu_seconds(self):
        user, system = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def is_running(self):
        return self._child.poll() is None

    def kill(self):
        self._child.kill()
        self._child.wait()

    def stop(self):
        self._child.terminate()
        self._child.wait()

    def halt(self):
        self._child.send_signal(signal.SIGSTOP)
        # Its threads keep running until one of them has handled the signal.
        if self.is_running():
            os.waitid(os.P_PID, self._child.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def go_on(self):
        self._child.send_signal(signal.SIGCONT)

    def wait_for(self, port, host="127.0.0.1"):
        """Waits until the process listens on this port."""
        eventually(
            f"{self.log} belongs to a server that is listening", lambda: answers(port, host) or not self.is_running()
        )
        assert self.is_running(), f"the process has ended, see {self.log}"
