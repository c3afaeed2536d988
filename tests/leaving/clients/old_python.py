"""Applications with confluent-kafka 1.7 and kafka-python 2.0.2. This file runs on Python 3.9.

    old_python.py librdkafka|kafka-python VERSION write BROKERS TOPIC CODEC       writes the lines of its input
    old_python.py librdkafka|kafka-python VERSION read BROKERS TOPIC GROUP COUNT  prints this many values, and commits

VERSION is the version of Kafka that the library assumes, or `default` to let it ask the broker.
"""

import sys

import confluent_kafka
import kafka


class Librdkafka:
    def __init__(self, version, brokers):
        self.settings = {"bootstrap.servers": brokers}
        if version != "default":
            self.settings |= {"api.version.request": False, "broker.version.fallback": version}

    def write(self, topic, codec):
        producer = confluent_kafka.Producer(self.settings | {"compression.type": codec})
        errors = []
        for value in sys.stdin.read().splitlines():
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(60) == 0 and not any(errors), errors

    def read(self, topic, group, count):
        own = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False, "check.crcs": True}
        consumer = confluent_kafka.Consumer(self.settings | own)
        consumer.subscribe([topic])
        for _ in range(int(count)):
            record = consumer.poll()
            assert not record.error(), record.error()
            print(record.value().decode())
        consumer.commit(asynchronous=False)
        consumer.close()


class KafkaPython:
    def __init__(self, version, brokers):
        self.settings = {"bootstrap_servers": brokers}
        if version != "default":
            self.settings["api_version"] = tuple(map(int, version.split(".")))

    def write(self, topic, codec):
        producer = kafka.KafkaProducer(acks="all", compression_type=None if codec == "none" else codec, **self.settings)
        for result in [producer.send(topic, value.encode()) for value in sys.stdin.read().splitlines()]:
            result.get(60)

    def read(self, topic, group, count):
        own = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        consumer = kafka.KafkaConsumer(topic, **own, **self.settings)
        for _ in range(int(count)):
            print(next(consumer).value.decode())
        consumer.commit()
        consumer.close()


library, version, action, brokers, *rest = sys.argv[1:]
getattr({"librdkafka": Librdkafka, "kafka-python": KafkaPython}[library](version, brokers), action)(*rest)
