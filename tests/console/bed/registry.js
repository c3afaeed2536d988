// A mock of Confluent's schema registry with one Avro schema, and values in that schema.

import { serve } from "./ports.js";

export const PAYMENT_SCHEMA_ID = 7;
const PAYMENT = {
  type: "record",
  name: "Payment",
  fields: [
    { name: "order", type: "long" },
    { name: "method", type: "string" },
    { name: "cents", type: "long" },
  ],
};

/** Starts the registry, and returns the settings of brokers that use it. */
export async function startRegistry() {
  const url = await serve((request, response) => {
    const isKnown = request.url.split("?")[0] === `/schemas/ids/${PAYMENT_SCHEMA_ID}`;
    response.writeHead(isKnown ? 200 : 404, { "Content-Type": "application/json" });
    response.end(JSON.stringify(isKnown ? { schema: JSON.stringify(PAYMENT) } : { error_code: 40403 }));
  });
  return { "klamm.schema.registry.url": url };
}

/** Encodes a payment as Confluent's serializer does. */
export function avroPayment({ order, method, cents }, schemaId = PAYMENT_SCHEMA_ID) {
  const frame = Buffer.alloc(5);
  frame.writeUInt32BE(schemaId, 1);
  const text = Buffer.from(method);
  return Buffer.concat([frame, long(order), long(text.length), text, long(cents)]);
}

/** Avro's encoding of a number that is not negative. */
function long(number) {
  const bytes = [];
  let rest = number * 2;
  for (; rest >= 128; rest >>>= 7) bytes.push((rest & 127) | 128);
  return Buffer.from([...bytes, rest]);
}
