"""A load balancer behind a bad network."""

import collections
import contextlib
import random
import select
import socket
import threading
import time

from harness.process import free_port

# What happens to a connection after some bytes, and how often.
FAULTS = {
    "closed": 3,
    # The device notices the end, and the broker does not.
    "cut": 4,
    # The same, after the broker has got further bytes without its replies getting through.
    "acknowledgements lost": 5,
    # Neither side notices.
    "silent": 1,
    "stalled": 3,
}
STALL_SECONDS = 0.7


class FaultyLink(contextlib.ExitStack):
    """Passes each connection to another of the ports than the one before, at up to `rate` bytes per second.

    With `bytes_between_faults`, a range, connections fail as the seed decides, until `calm_down`."""

    def __init__(self, ports, rate, seed=0, bytes_between_faults=None):
        super().__init__()
        self.port = free_port()
        self.faults = collections.Counter()
        self._rate = rate
        self._bytes_between_faults = bytes_between_faults
        self._is_calm = not bytes_between_faults
        self._listener = self.enter_context(socket.create_server(("127.0.0.1", self.port)))
        self.callback(self._listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self._accept, args=[ports, random.Random(seed)], daemon=True).start()

    def calm_down(self):
        self._is_calm = True

    def _accept(self, ports, dice):
        port = None
        with contextlib.suppress(OSError):
            while True:
                device = self.enter_context(self._listener.accept()[0])
                port = dice.choice([other for other in ports if other != port] or ports)
                threading.Thread(
                    target=self._serve, args=[device, port, random.Random(dice.random())], daemon=True
                ).start()

    def _serve(self, device, port, dice):
        with contextlib.ExitStack() as closing, contextlib.suppress(OSError, ValueError, EOFError):
            closing.enter_context(device)
            broker = closing.enter_context(self.enter_context(socket.create_connection(("127.0.0.1", port))))
            for side in [device, broker]:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            fault = self._relay_until_fault(device, broker, dice)
            if fault != "closed":
                closing.pop_all()
            if fault != "silent":
                closing.enter_context(device)
            if fault == "acknowledgements lost":
                device.settimeout(STALL_SECONDS)
                while data := device.recv(1 << 16):
                    broker.sendall(data)

    def _relay_until_fault(self, device, broker, dice):
        while True:
            self._relay(device, broker, dice.choice(self._bytes_between_faults or [1 << 30]))
            if self._is_calm:
                continue
            (fault,) = dice.choices(list(FAULTS), FAULTS.values())
            self.faults[fault] += 1
            if fault != "stalled":
                return fault
            time.sleep(STALL_SECONDS)

    def _relay(self, device, broker, count):
        """Returns after this many bytes of the device, wherever in a packet that is."""
        while count > 0:
            for sender in select.select([device, broker], [], [])[0]:
                data = sender.recv(min(count, self._rate // 10) if sender is device else 1 << 16)
                if not data:
                    raise EOFError
                if sender is device:
                    count -= len(data)
                    time.sleep(len(data) / self._rate)
                (broker if sender is device else device).sendall(data)
