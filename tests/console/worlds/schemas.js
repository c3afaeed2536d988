// Schemas for the brokers' own registry.

import assert from "node:assert/strict";
import { Cluster } from "../bed/cluster.js";
import { eventually } from "../bed/wait.js";

export const PROTOBUF = { schemaType: "PROTOBUF" };

/** The text of an Avro record. */
export function record(name, fields) {
  return JSON.stringify({ type: "record", name, fields });
}

/** The second version is compatible with the first, but changes the unit of a time. */
export const PAYMENTS = [payment("millis"), payment("micros", { name: "currency", type: "string", default: "EUR" })];

function payment(unit, ...more) {
  return record("Payment", [
    { name: "order", type: "long" },
    { name: "method", type: "string" },
    { name: "cents", type: "long" },
    { name: "paid_at", type: { type: "long", logicalType: `timestamp-${unit}` } },
    ...more,
  ]);
}

/** A broker with 100,000 subjects, written to its topic as by another registry. */
export async function manySchemas() {
  const cluster = await Cluster.start();
  await cluster.create("_schemas", { configs: { "cleanup.policy": "compact" } });
  const records = Array.from({ length: 100_000 }, (_, index) => {
    const version = { subject: `sensor${index}-value`, version: 1 };
    return {
      key: JSON.stringify({ keytype: "SCHEMA", ...version, magic: 1 }),
      value: JSON.stringify({ ...version, id: index + 1, schema: record(`Sensor${index}`, []), deleted: false }),
    };
  });
  await cluster.produce("_schemas", records);
  await eventually(async () => assert.equal((await cluster.registry("GET", "/subjects")).length, records.length));
  return cluster;
}
