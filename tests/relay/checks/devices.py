"""Devices that write to a topic with `all`."""

from paho.mqtt import client as mqtt
from region import ALWAYS_RELAY, Region

from harness.process import free_port
from harness.store import Directory
from runner.programs import eventually

MESSAGES = 3000


def test_an_mqtt_connection_has_thousands_of_messages_in_one_object():
    with Region() as region:
        settings = Directory(region.directory).settings() | ALWAYS_RELAY
        settings |= {"klamm.relay.window.ms": 1000, "klamm.relay.timeout.ms": 5000}
        cluster = region.cluster(settings, lambda _broker: {"klamm.mqtt.listeners": f"127.0.0.1:{free_port()}"})
        cluster.create_led_by("mqtt", [0], {"klamm.relay": "all"})
        leader = cluster.brokers[0]
        host, port = leader.settings["klamm.mqtt.listeners"].split(":")
        limits = []
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5)
        client.on_connect = lambda *arguments: limits.append(arguments[-1].ReceiveMaximum)
        client.max_inflight_messages_set(MESSAGES)
        client.connect(host, int(port))
        client.loop_start()
        region.callback(client.loop_stop)
        region.callback(client.disconnect)
        assert eventually("the client is connected", lambda: limits) == [4096]

        def objects_after_publishing(count):
            messages = [client.publish("hall/1", "21.5", qos=1) for _ in range(count)]
            eventually("all messages are acknowledged", messages[-1].is_published)
            return leader.metric('klamm_relay_requests_total{verb="put"}')

        eventually("the probes have passed", lambda: objects_after_publishing(1) > 3)
        before = objects_after_publishing(1)
        objects = objects_after_publishing(MESSAGES) - before
        # With 64 messages in flight, there would be at least 47.
        assert 0 < objects < 30, objects
        return f"{objects:.0f} objects"
