"""Offers records to librdkafka at a constant rate. `producers.py` describes the arguments and the output."""

import os
import sys
import time

from confluent_kafka import KafkaError, KafkaException, Message, Producer


def main() -> None:
    topic = sys.argv[1]
    rate, size, warm_up, seconds = map(int, sys.argv[2:6])
    producer = Producer(dict(setting.split("=", 1) for setting in sys.argv[6:]))
    producer.list_topics(topic, 60)
    value = os.urandom(size)
    latencies: list[int] = []

    def delivered(error: KafkaError | None, message: Message) -> None:
        if error:
            raise KafkaException(error)
        latencies.append(round(message.latency() * 1000))

    def offer(duration: int) -> None:
        started = time.monotonic()
        sent = 0
        while (elapsed := time.monotonic() - started) < duration:
            try:
                while sent < elapsed * rate:
                    producer.produce(topic, value, on_delivery=delivered)
                    sent += 1
            except BufferError:
                pass
            time.sleep(0.001)
            producer.poll(0)

    offer(warm_up)
    latencies.clear()
    print("warm", flush=True)
    offer(seconds)
    print(*latencies, flush=True)
    # A producer that is too slow would need minutes for its backlog.
    os._exit(0)


main()
