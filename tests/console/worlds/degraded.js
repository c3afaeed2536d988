// A cluster of three whose broker 3 has been killed. `orders` has three replicas; `fragile` has one, so one of its
// partitions is gone.

import assert from "node:assert/strict";
import { Cluster } from "../bed/cluster.js";
import { eventually } from "../bed/wait.js";
import { orders, yesterday } from "./orders.js";

export const ORDERS = orders({ count: 30, start: yesterday(12), partitions: 3 });

export async function degraded() {
  const cluster = await Cluster.start({ size: 3 });
  for (const [topic, replication] of Object.entries({ orders: 3, fragile: 1 })) {
    await cluster.create(topic, { partitions: 3, replication });
    await cluster.produce(topic, ORDERS);
  }
  await cluster.brokers[2].server.kill();
  await eventually(async () => {
    const leaderless = (await cluster.json("topic", "list")).map((one) => `${one.topic} ${one.without_leader}`);
    assert.deepEqual(leaderless.sort(), ["fragile 1", "orders 0"]);
  });
  return cluster;
}
