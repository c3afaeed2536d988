"""MQTT, with the clients of Mosquitto, Paho and MQTT.js."""

import itertools
import socket

import devices
from devices import VERSIONS, Device, properties
from packets import COMPLETE, DISCONNECT, RECEIVED, RELEASE, RawDevice, publish
from paho.mqtt.client import MQTTv311
from paho.mqtt.packettypes import PacketTypes
from testbed import Testbed

from harness.process import Process, free_port
from runner.programs import LIMIT_SECONDS, need, run

NUMBERS = [b"%d" % n for n in range(2_000)]


def by_key(records):
    found = {}
    for record in records:
        found.setdefault(record.key.decode(), []).append(record.value)
    return found


def mosquitto_pub(port, *options):
    run(need("mosquitto_pub"), "-h", "127.0.0.1", "-p", port, *options, "-l", stdin=b"\n".join(NUMBERS).decode() + "\n")


def test_mosquitto_pub_with_each_version_and_qos():
    with Testbed() as bed:
        names = []
        for version, qos in itertools.product(["311", "5"], range(3)):
            names.append(f"{version}-{qos}")
            mosquitto_pub(bed.brokers[0].mqtt_port, "-V", version, "-q", qos, "-i", names[-1], "-t", "a/b")
        records = bed.wait_for_records("mqtt", 6 * len(NUMBERS))
        assert by_key(records) == dict.fromkeys(names, NUMBERS)
        assert records[0].headers == {"mqtt.topic": b"a/b", "mqtt.client": b"311-0"}


def test_mqtt_js_with_each_version_and_qos():
    with Testbed() as bed:
        kinds = list(itertools.product([4, 5], range(3)))
        for kind in kinds:
            devices.node("publish.cjs", f"mqtt://127.0.0.1:{bed.brokers[0].mqtt_port}", *kind, len(NUMBERS))
        records = bed.wait_for_records("mqtt", 6 * len(NUMBERS))
        assert by_key(records) == {f"js-{version}-{qos}": NUMBERS for version, qos in kinds}


def test_a_bridge_of_mosquitto_forwards_its_messages():
    with Testbed(klamm_mqtt_rules="site/# -> site key={client}") as bed:
        bed.create("site")
        port, configuration = free_port(), bed.directory / "mosquitto.conf"
        text = f"user root\nlistener {port} 127.0.0.1\nallow_anonymous true\nmax_queued_messages 0\n"
        for version in ["mqttv311", "mqttv50"]:
            text += f"connection {version}\naddress 127.0.0.1:{bed.brokers[0].mqtt_port}\nremote_clientid {version}\n"
            text += f"bridge_protocol_version {version}\nnotifications_local_only true\ntopic site/# out 1\n"
        configuration.write_text(text)
        bridge = Process([need("/usr/sbin/mosquitto"), "-c", configuration], bed.directory / "mosquitto.log")
        bed.callback(bridge.kill)
        bridge.wait_for(port)
        # A bridge says so when it has connected.
        for version in ["mqttv311", "mqttv50"]:
            topic = f"$SYS/broker/connection/{version}/state"
            watch = f"mosquitto_sub -h 127.0.0.1 -p {port} -t '{topic}' -C 1 | grep -q 1"
            run("sh", "-c", f"until {watch}; do :; done")
        mosquitto_pub(port, "-q", 1, "-t", "site/1")
        assert by_key(bed.wait_for_records("site", 2 * len(NUMBERS))) == {"mqttv311": NUMBERS, "mqttv50": NUMBERS}


def test_rules_give_topic_and_key_and_keep_retained_messages():
    rules = "site/+/line/+ -> lines key=+1/+2, state/{client}/# -> events retain=states"
    with Testbed(klamm_mqtt_rules=rules, klamm_mqtt_refused_topic="") as bed, Device(bed, "d") as device:
        sent = properties(PacketTypes.PUBLISH, UserProperty=[("unit", "°C")], ContentType="text/plain")
        assert device.publish("site/a/line/7", b"\0\xff", properties=sent) == "Success"
        assert device.publish("state/d/door", "open", qos=2, retain=True) == "Success"
        assert device.publish("state/d/door", "", retain=True) == "Success"
        assert device.publish("state/other/door", "open") == "Not authorized"
        assert device.publish("elsewhere", "x") == "Topic name invalid"
        device.client.subscribe("site/#")
        assert device.next_event() == ["Implementation specific error"]
        with Device(bed, "old", MQTTv311) as old:
            assert old.publish("elsewhere", "x").startswith("closed")

        (line,) = bed.records("lines")
        assert (line.key, line.value, line.headers["unit"]) == (b"a/7", b"\0\xff", "°C".encode())
        assert [(one.key, one.value) for one in bed.records("events")] == [(b"d", b"open"), (b"d", b"")]
        states = [(one.key, one.value) for one in bed.records("states")]
        assert states == [(b"state/d/door", b"open"), (b"state/d/door", None)]


def test_refused_messages_are_kept_and_their_devices_go_on():
    large = b"x" * 200_000
    with Testbed(klamm_mqtt_rules="site/# -> site") as bed, Device(bed, "old", MQTTv311) as old:
        bed.create("site", max_message_bytes=100_000)
        for qos in range(3):
            messages = [("site/1", large), ("elsewhere", b"no rule"), ("site/1", b"good")]
            assert [old.publish(*message, qos) for message in messages] == ["Success"] * 3
        with Device(bed, "new") as new:
            assert new.publish("site/1", large) == "Implementation specific error"
        assert bed.values("site") == [b"good"] * 3
        kept = bed.records("mqtt.refused")
        assert sorted(record.value for record in kept) == [b"no rule"] * 3 + [large] * 4
        assert (kept[-1].key, kept[-1].headers["mqtt.topic"]) == (b"new", b"site/1")
        assert b"max.message.bytes" in kept[-1].headers["klamm.error"]


def test_a_numbered_message_that_is_out_of_sequence_is_kept():
    with Testbed(klamm_mqtt_rules="# -> events retain=states") as bed, Device(bed, "d") as device:
        for number in ["0", "1", "7"]:
            stamp = [("Klamm-Producer", "d"), ("Klamm-Epoch", "0"), ("Klamm-Sequence", number)]
            device.publish("state", number, retain=True, properties=properties(PacketTypes.PUBLISH, UserProperty=stamp))
        assert bed.values("events") == bed.values("states") == [b"0", b"1"]
        assert bed.values("mqtt.refused") == [b"7"]


def test_a_will_is_written_unless_its_device_says_goodbye():
    with Testbed() as bed:
        bed.create("mqtt")
        for version in VERSIONS:

            def with_will(client):
                client.will_set("status", "gone", 1)

            with Device(bed, f"polite-{version}", version, prepare=with_will):
                pass
            with Device(bed, f"sudden-{version}", version, prepare=with_will) as device:
                device.client.socket().shutdown(socket.SHUT_RDWR)
        records = bed.wait_for_records("mqtt", 2)
        assert by_key(records) == {"sudden-4": [b"gone"], "sudden-5": [b"gone"]}
        assert records[0].headers["mqtt.will"] == b"true"


def test_all_packets_count_although_their_device_has_not_waited_for_the_replies():
    with Testbed() as bed:
        bed.create("mqtt")
        (broker,) = bed.brokers
        with RawDevice(broker, will=b"crashed") as device:
            broker.process.halt()
            device.socket.sendall(publish(b"x") * 500 + DISCONNECT)
        broker.process.go_on()
        bed.wait_for_mqtt_connections(0)
        assert bed.values("mqtt") == [b"x"] * 500


def test_a_second_connection_takes_over_the_session():
    lasting = {"clean_start": False, "properties": properties(PacketTypes.CONNECT, SessionExpiryInterval=600)}
    with Testbed() as bed, Device(bed, "d", **lasting) as first, Device(bed, "d", **lasting) as second:
        assert (first.has_session, second.has_session) == (False, True)
        assert first.next_event() == "closed: Session taken over"
        assert second.publish("a", "x") == "Success"


def test_a_repeated_message_with_qos_2_is_written_once():
    with Testbed() as bed:
        with RawDevice(bed.brokers[0]) as device:
            assert device.exchange(publish(b"1", 2)) == RECEIVED
        with RawDevice(bed.brokers[0]) as device:
            assert device.exchange(publish(b"1", 2, is_repeated=True)) == RECEIVED
            assert device.exchange(RELEASE) == COMPLETE
            assert device.exchange(publish(b"2", 2, is_repeated=True)) == RECEIVED
        assert bed.values("mqtt") == [b"1", b"2"]


def test_bad_packets_close_the_connection_and_write_nothing():
    with Testbed(klamm_mqtt_packet_max_bytes=2048) as bed:
        bed.create("mqtt")
        for garbage in [b"GET / HTTP/1.1\r\n\r\n", b"\x10\xff\xff\xff\x7f", b"\x30\x04\x00\x01ax"]:
            with socket.create_connection(("127.0.0.1", bed.brokers[0].mqtt_port), LIMIT_SECONDS) as connection:
                connection.sendall(garbage)
                assert connection.makefile("rb").read()[:4] != b"\x20\x02\x00\x00"
        with Device(bed, "d") as device:
            assert device.publish("a", "x" * 3000) == "closed: Packet too large"
        with Device(bed, "d" * 300) as device:
            assert device.reason == "Client identifier not valid"
        assert bed.records("mqtt") == []
