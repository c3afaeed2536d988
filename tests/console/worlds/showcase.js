// A secured cluster of three with something to show on each page. Tests only look at it, and change nothing.

import assert from "node:assert/strict";
import { Cluster } from "../bed/cluster.js";
import { eventually } from "../bed/wait.js";
import { HOUR, MINUTE, iso, orders } from "./orders.js";
import { PAYMENTS, PROTOBUF, record } from "./schemas.js";

/** The time in browsers that look at this cluster. Its newest records are a little older. */
export const NOW = Date.parse("2025-03-12T09:30:00Z");

const ORDERS = orders({ first: 4000, count: 1200, start: NOW - 1200 * 41_300, stepMs: 41_300, partitions: 3 });
const ARCHIVED = { "remote.storage.enable": true, "klamm.table.enable": true, "klamm.table.flush.ms": 1000 };
const DEVICES = { "klamm.mqtt.listeners": "127.0.0.1:0" };

export async function showcase() {
  const settings = { "klamm.balance": "off", "offsets.topic.num.partitions": 3, ...DEVICES };
  const cluster = await Cluster.start({ size: 3, isSecured: true, hasStore: true, settings });
  await Promise.all([addOrders(cluster), addOtherTopics(cluster), addUsers(cluster), addSchemas(cluster)]);
  await Promise.all([addGroups(cluster), addReplay(cluster), addSubscription(cluster)]);
  await cluster.archived("orders", ({ log, table, log_end }) => log?.end === log_end && table?.end === log_end);
  await cluster.archived("_schemas", ({ log, log_end }) => log?.end === log_end);
  await eventually(() => cluster.klamm(["cluster", "health"]));
  return cluster;
}

async function addOrders(cluster) {
  await cluster.create("orders", { partitions: 3, configs: ARCHIVED });
  await cluster.produce("orders", ORDERS);
}

async function addOtherTopics(cluster) {
  const fill = async (topic, count, options) => {
    await cluster.create(topic, options);
    await cluster.produce(topic, orders({ count, start: NOW - count * MINUTE, partitions: options.partitions }));
  };
  await fill("payments", 840, { partitions: 6 });
  await fill("customers", 70, { partitions: 1, configs: { "cleanup.policy": "compact" } });
  await fill("shipments", 312, { partitions: 3 });
}

async function addSchemas(cluster) {
  for (const schema of PAYMENTS) await cluster.register("payments-value", schema);
  await cluster.register("payments-key", '"string"');
  await cluster.register(":.staging:payments-value", PAYMENTS[1]);
  await cluster.register("customers-value", record("Customer", [{ name: "country", type: "string" }]));
  await cluster.register("shop/address.proto", 'syntax = "proto3"; message Address { string city = 1; }', PROTOBUF);
}

async function addUsers(cluster) {
  for (const user of ["billing", "checkout"]) await cluster.klamm(["user", "set", user], `the password of ${user}`);
  await cluster.klamm(["acl", "add", "--user", "checkout", "--topic", "orders", "--producer"]);
  await cluster.klamm(["acl", "add", "--user", "billing", "--topic", "orders", "--group", "billing", "--consumer"]);
}

async function addGroups(cluster) {
  await cluster.commit("billing", "orders", 396);
  await cluster.commit("billing", "orders:1", 310);
  await cluster.commit("warehouse", "shipments", "end");
  await cluster.commit("fraud-check", "payments", 138);
  await cluster.join("billing", "orders", "billing-1");
}

async function addReplay(cluster) {
  const hour = ["--from", iso(NOW - 7.5 * HOUR), "--until", iso(NOW - 6.5 * HOUR)];
  const target = ["--to", "orders.again", "--name", "incident-7"];
  await cluster.create("orders.again", { partitions: 3 });
  await cluster.klamm(["replay", "create", "orders", ...target, ...hour]);
  await eventually(async () => assert.equal((await cluster.json("replay", "status"))[0].state, "done"));
}

/** It begins at the end of its topic, so it calls nothing. */
async function addSubscription(cluster) {
  const route = ["--topic", "shipments", "--to", "https://tracking.invalid/events"];
  await cluster.klamm(["push", "create", "tracking", ...route]);
  await eventually(async () => assert.equal((await cluster.json("push", "status"))[0].state, "running"));
  // Its group would show members that differ between runs.
  await cluster.klamm(["push", "pause", "tracking"]);
  await eventually(() => cluster.klamm(["group", "delete", "klamm.push.tracking"]));
}
