// The first page: its figures, the problems that it collects, and that it claims no more than it has checked.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { Cluster } from "../bed/cluster.js";
import { fact, goTo, heading, link, openConsole, rows, shows } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";
import { ORDERS, degraded } from "../worlds/degraded.js";
import { own, secured } from "../worlds/empty.js";

const test = group("overview");

const ALL_IS_WELL = /Nothing needs attention/;

test("a lagging group needs attention once it has a member", own(1), async ({ page, cluster }) => {
  await cluster.create("orders", { partitions: 3 });
  await cluster.produce("orders", ORDERS);
  await cluster.commit("billing", "orders", 4);
  await openConsole(page, cluster, "/");
  await shows(page.getByRole("main"), ALL_IS_WELL);
  await becomes(() => rows(page, "Busiest topics", "Topic", "Records/s"), [["orders", "0"]]);
  await becomes(() => rows(page, "Groups with the longest lag", "Group", "Lag in records"), [["billing", "18"]]);

  await cluster.join("billing", "orders", "billing-1");
  await shows(page.getByRole("main"), /Group billing is \d+ h behind/);
  await link(page, "Problems of groups").click();
  await becomes(() => rows(page, "Consumer groups", "Group"), [["billing"]]);

  await goTo(page, "Latency");
  await shows(page.getByRole("main"), /Last (2|4|10) minutes/);
});

test("a dead broker and its partitions need attention", degraded, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/");
  await link(page, "Problems of brokers").waitFor();
  await shows(page.getByRole("main"), /Topic fragile has 1 partition without a leader/);
  await becomes(() => fact(page, "Brokers ready"), "2 of 3");
});

test("a failing subscription needs attention until a user pauses it", withPush(), async ({ page, cluster }) => {
  await cluster.create("orders", { partitions: 3 });
  await cluster.klamm(["push", "create", "alarms", "--topic", "orders", "--to", `${cluster.url}/no-such-path`]);
  await cluster.produce("orders", ORDERS);
  await openConsole(page, cluster, "/");
  await heading(page, "Needs attention").waitFor();
  await shows(page.getByRole("main"), /Subscription alarms is failing/);
  await cluster.klamm(["push", "pause", "alarms"]);
  await shows(page.getByRole("main"), ALL_IS_WELL);
});

test("a subscription whose endpoint is gone needs attention", withPush(), async ({ page, cluster }) => {
  const endpoint = createServer((_request, response) => response.writeHead(410).end());
  await once(endpoint.listen(0, "127.0.0.1"), "listening");
  try {
    const { port } = /** @type {import("node:net").AddressInfo} */ (endpoint.address());
    const url = `http://127.0.0.1:${port}`;
    await cluster.create("orders", { partitions: 3 });
    await cluster.klamm(["push", "create", "alarms", "--topic", "orders", "--to", url]);
    await cluster.produce("orders", ORDERS);
    await openConsole(page, cluster, "/");
    await shows(page.getByRole("main"), /Subscription alarms is paused: the endpoint has answered 410/);
  } finally {
    endpoint.close();
  }
});

test("a user without permissions is told what was not checked", secured, async ({ page, cluster }) => {
  const visitor = { user: "visitor", password: "the password of the visitor" };
  await cluster.klamm(["user", "set", visitor.user], visitor.password);
  await openConsole(page, cluster, "/", visitor);
  await shows(page.getByRole("main"), /Could not be checked completely: brokers/);
  await shows(page.getByRole("region", { name: "Health" }), /no permission/);
  assert.doesNotMatch(await page.getByRole("main").innerText(), ALL_IS_WELL);
});

/** Each test gets a cluster of its own, because the overview shows all subscriptions. */
function withPush() {
  return () => Cluster.start({ settings: { "klamm.push.allow": "127.0.0.1" } });
}
