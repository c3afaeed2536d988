// After each pause, writes a record and reads it back. Arguments: ADDRESS MILLISECONDS...

import { setTimeout } from "node:timers/promises";
import { Kafka } from "kafkajs";
import { login } from "./login.js";

const [address, ...pauses] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [address], ...login });
const producer = kafka.producer();
const consumer = kafka.consumer({ groupId: "billing" });
await producer.connect();
await consumer.connect();
await consumer.subscribe({ topic: "orders", fromBeginning: true });
// KafkaJS would restart the consumer, and so hide a failed login.
consumer.on(consumer.events.CRASH, () => process.exit(1));

let reading;
await consumer.run({ eachMessage: async ({ message }) => reading.resolve(message.value) });
for (const [number, pause] of pauses.entries()) {
  await setTimeout(Number(pause));
  reading = Promise.withResolvers();
  await producer.send({ topic: "orders", messages: [{ value: String(number) }] });
  console.log(`read ${await reading.promise}`);
}
await producer.disconnect();
await consumer.disconnect();
