from confluent_kafka import Consumer, KafkaException, Producer

cluster = {"bootstrap.servers": "127.0.0.1:9092"}

producer = Producer(cluster)
producer.produce("greetings", "hello from Python")
producer.flush()

with Consumer(cluster | {"group.id": "python", "auto.offset.reset": "earliest"}) as consumer:
    consumer.subscribe(["greetings"])
    greeting = None
    while greeting != "hello from Python":
        record = consumer.poll()
        if record.error():
            raise KafkaException(record.error())
        greeting = record.value().decode()
        print(greeting)
