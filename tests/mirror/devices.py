"""Devices that write numbered values to the topic `orders`, and repeat each until they get a final answer."""

import functools
import itertools
import queue
import threading
import time
import urllib.error
import urllib.request

import boto3
import paho.mqtt.client as mqtt
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from regions import address

from harness.process import free_port
from runner.programs import LIMIT_SECONDS, need

PAUSE_SECONDS = 0.05
KEYS = 97


class Device:
    """A thread that writes to `side`. A subclass has `send`, which returns whether the device may forget the value."""

    def __init__(self, bed, name, side):
        self.name = name
        self.side = side
        # The values that were acknowledged, or refused for good. Each has the time of its first attempt.
        self.finished = {}
        # The number of temporary refusals.
        self._refusals = 0
        self._fault = None
        self._is_stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        bed.callback(self._is_stopping.set)

    def move_to(self, side):
        self.side = side

    def progress(self):
        if self._fault:
            raise self._fault
        return len(self.finished)

    def refusals(self):
        return self._refusals

    def stop(self):
        self._is_stopping.set()
        self._thread.join()
        self.progress()

    def _run(self):
        try:
            for number in itertools.takewhile(lambda _: not self._is_stopping.is_set(), itertools.count()):
                self._write(f"{self.name}:{number}", f"{self.name}-{number % KEYS}")
        except Exception as fault:
            self._fault = fault

    def _write(self, value, key):
        begun = time.monotonic()
        while not self._is_stopping.wait(PAUSE_SECONDS):
            if self.send(value, key):
                self.finished[value] = begun
                return


class HttpDevice(Device):
    def send(self, value, key):
        url = f"http://{address(self.side, 'ingest')}/v1/topics/orders/records?key={key}"
        request = urllib.request.Request(url, value.encode(), {"Content-Type": "text/plain"})
        try:
            urllib.request.urlopen(request, timeout=LIMIT_SECONDS).close()
        except urllib.error.HTTPError as refusal:
            with refusal:
                is_temporary = refusal.code in (429, 503)
            self._refusals += is_temporary
            return not is_temporary
        except OSError:
            return False
        return True


class FirehoseDevice(Device):
    def send(self, value, _key):
        try:
            firehose(self.side).put_record(DeliveryStreamName="orders", Record={"Data": value.encode()})
        except ClientError as refusal:
            is_temporary = refusal.response["Error"]["Code"] == "ServiceUnavailableException"
            self._refusals += is_temporary
            return not is_temporary
        except BotoCoreError:
            return False
        return True


@functools.cache
def firehose(side):
    session = boto3.Session("key", "secret", region_name="eu-west-1")
    no_retries = Config(retries={"total_max_attempts": 1})
    return session.client("firehose", endpoint_url=f"http://{address(side, 'ingest')}", config=no_retries)


class BridgedDevice(Device):
    """Publishes with Paho to its own Mosquitto, which acknowledges a message at once and then bridges it to Klamm."""

    def __init__(self, bed, name, side):
        self._bed = bed
        self._port = free_port()
        self._folder = bed.path("mosquitto")
        self._folder.mkdir()
        self._start_bridge(name, side)
        self._acknowledgements = queue.Queue()
        self._client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name)
        self._client.on_publish = lambda *_: self._acknowledgements.put(True)
        self._client.connect("127.0.0.1", self._port)
        self._client.loop_start()
        bed.callback(self._client.disconnect)
        super().__init__(bed, name, side)

    def _start_bridge(self, name, side):
        lines = [
            # As root, Mosquitto would otherwise become a user who cannot write to the folder.
            "user root",
            f"listener {self._port} 127.0.0.1",
            "allow_anonymous true",
            "max_queued_messages 0",
            "persistence true",
            f"persistence_location {self._folder}/",
            # The bridge of docs/devices.md.
            "connection klamm",
            f"address {address(side, 'mqtt')}",
            "bridge_protocol_version mqttv50",
            "notifications_local_only true",
            "topic site/# out 1",
            # By default, all bridges of a machine have one name, and they pause for up to 30 s before they reconnect.
            f"remote_clientid {name}",
            "restart_timeout 1",
        ]
        configuration = self._bed.file("mosquitto.conf", "".join(f"{line}\n" for line in lines))
        self._bridge = self._bed.program(name, need("/usr/sbin/mosquitto"), "-c", configuration)
        self._bridge.wait_for(self._port)

    def move_to(self, side):
        """Restarts Mosquitto, which keeps the messages that Klamm has not acknowledged."""
        super().move_to(side)
        self._bridge.stop()
        self._start_bridge(self.name, side)

    def refusals(self):
        """Klamm refuses by closing the connection, and Mosquitto logs each end of a connection."""
        return self._bridge.log.read_text().count(f"Client local.{self.name} ")

    def send(self, value, key):
        # Paho repeats the message after it has reconnected.
        self._client.publish(f"site/{key}", value, qos=1)
        return self._acknowledgements.get(timeout=LIMIT_SECONDS)


def start_devices(bed, prefix, side):
    """One device of each kind."""
    kinds = {"http": HttpDevice, "firehose": FirehoseDevice, "bridge": BridgedDevice}
    return [kind(bed, f"{prefix}-{name}", side) for name, kind in kinds.items()]
