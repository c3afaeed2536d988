"""MQTT 3.1.1 as bytes, for what no client can be told to do: lose an acknowledgement, or stop inside a packet."""

import contextlib
import socket
import struct

from runner.programs import LIMIT_SECONDS

# All messages have the identifier 1.
ACKNOWLEDGED = b"\x40\x02\x00\x01"
RECEIVED = b"\x50\x02\x00\x01"
RELEASE = b"\x62\x02\x00\x01"
COMPLETE = b"\x70\x02\x00\x01"
DISCONNECT = b"\xe0\x00"


def connect(name, will=None):
    """For a session that lasts, without a keep-alive. The will is retained, and has the topic `state`."""
    flags, rest = (0x2C, _text(b"state") + _text(will)) if will else (0, b"")
    return _packet(0x10, _text(b"MQTT") + struct.pack(">BBH", 4, flags, 0) + _text(name) + rest)


def publish(payload, qos=1, is_repeated=False, topic=b"state"):
    return _packet(0x31 | is_repeated << 3 | qos << 1, _text(topic) + b"\x00\x01" + payload)


class RawDevice(contextlib.AbstractContextManager):
    def __init__(self, broker, name=b"d", will=None):
        self.socket = socket.create_connection(("127.0.0.1", broker.mqtt_port), LIMIT_SECONDS)
        reply = self.exchange(connect(name, will))
        assert (reply[:2], reply[3:]) == (b"\x20\x02", b"\x00"), reply
        self.has_session = reply[2] == 1

    def __exit__(self, *_):
        self.socket.close()

    def exchange(self, packet):
        """Returns the reply; empty if the broker closes the connection."""
        self.socket.sendall(packet)
        return self.socket.recv(4)


def _packet(first, body):
    head, size = [first], len(body)
    while size > 127:
        head.append(size & 127 | 128)
        size >>= 7
    return bytes([*head, size]) + body


def _text(text):
    return struct.pack(">H", len(text)) + text
