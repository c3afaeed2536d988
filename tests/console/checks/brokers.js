// Brokers that are drained, and brokers that are down.

import assert from "node:assert/strict";
import { button, goTo, heading, openConsole, records, rows, search, shows, status } from "../bed/console.js";
import { submit, table } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes, eventually } from "../bed/wait.js";
import { ORDERS, degraded } from "../worlds/degraded.js";
import { own } from "../worlds/empty.js";

const test = group("brokers");

test("a broker is drained, undrained and given replicas again", own(3), async ({ page, cluster }) => {
  await cluster.create("orders", { partitions: 3, replication: 2 });
  await cluster.produce("orders", ORDERS);
  const third = async () => {
    const { duty, duty_reason, replicas } = (await cluster.json("cluster", "status"))[0].brokers[2];
    return { duty, duty_reason, replicas };
  };
  const shown = async () => (await rows(page, "Brokers", "State", "Replicas"))[2]?.join(" | ");
  // A drain is refused until all brokers have reported their sizes.
  await eventually(() => cluster.klamm(["cluster", "balance", "--dry-run"]));

  await openConsole(page, cluster, "/brokers");
  await becomes(shown, "ready | 2");
  await button(page, "Drain broker 3").click();
  await submit(page, "Drain broker 3", { Reason: "new disks" }, "Drain");
  await eventually(async () => assert.match(await shown(), /^ready drainednew disks \| 0$/));
  await becomes(third, { duty: "drains", duty_reason: "new disks", replicas: 0 });

  await button(page, "Undrain broker 3").click();
  await submit(page, "Undrain broker 3", {}, "Undrain");
  await button(page, "Drain broker 3").waitFor();
  await becomes(async () => (await third()).duty, "full");

  await eventually(async () => assert.match(await cluster.klamm(["cluster", "balance", "--dry-run"]), /orders-/));
  await button(page, "Balance").click();
  await table(page, "Planned moves").waitFor();
  await submit(page, "Balance the cluster", {}, "Start balancing");
  await becomes(shown, "ready | 2");
});

test("the time for a drain follows from its progress", own(1), async ({ page, cluster }) => {
  // As if 600 empty partitions moved at one a second: the broker's figure for copying them is one second.
  const start = performance.now();
  await page.route("**/v1/cluster", async (route) => {
    const json = await (await route.fetch()).json();
    const replicas_left = 600 - Math.round((performance.now() - start) / 1000);
    Object.assign(json.brokers[0], { duty: "drains", replicas: 600, replicas_left, seconds_left: 1, leaders_left: 0 });
    await route.fulfill({ json });
  });
  await openConsole(page, cluster, "/brokers");
  const state = async () => (await rows(page, "Brokers", "State"))[0][0];
  await eventually(async () => assert.match(await state(), /to move: 0 B, about (\d|1\d) min at the current pace$/));
});

test("a broker that is down is named, and the rest is shown", degraded, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/topics");
  await becomes(() => rows(page, "Topics", "Topic", "Health"), [
    ["fragile", "1 partition without a leader"],
    ["orders", "3 partitions under-replicated"],
  ]);
  await becomes(async () => (await rows(page, "Topics", "Records (about)"))[1], ["30"]);

  await goTo(page, "Brokers");
  await becomes(() => rows(page, "Brokers", "State"), [["ready"], ["ready"], ["away"]]);
  await shows(page.getByRole("main"), /Problems.*Broker 3 (has been|is) away[^.]*no other broker can take/is);
  await shows(page.getByRole("main"), /In, 10-minute average/);

  await goTo(page, "Latency");
  await status(page, /Broker 3 is unreachable/);
  const charts = (id) => page.getByRole("img", { name: `Produce latency of broker ${id}` }).count();
  await becomes(() => Promise.all([1, 2, 3].map(charts)), [1, 1, 0]);
});

test("a search finds all records while a broker is down", degraded, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/topics/orders");
  await search(page, { Text: "order-" });
  await status(page, /Finished: 30 records found/);
  assert.deepEqual((await records(page, "Key")).flat(), ORDERS.map(({ key }) => key).reverse());
});

test("a search names the partition that is down, and shows the others", degraded, async ({ page, cluster }) => {
  const { partitions } = await (await fetch(`${cluster.url}/v1/topics/fragile`)).json();
  const lost = partitions.find(({ replicas }) => replicas[0] === 3).partition;
  await openConsole(page, cluster, "/topics/fragile?text=order-");
  await status(page, /Incomplete: 20 records/);
  await status(page, new RegExp(`Partition ${lost} .*cannot be read.*\\b3\\b`));
  const others = ORDERS.filter(({ partition }) => partition !== lost);
  assert.deepEqual((await records(page, "Key")).flat(), others.map(({ key }) => key).reverse());
});

test("the page says when its own broker is gone, and keeps the data", own(1), async ({ page, cluster }) => {
  await cluster.create("orders");
  await openConsole(page, cluster, "/topics");
  await becomes(() => rows(page, "Topics", "Topic"), [["orders"]]);
  await cluster.brokers[0].server.kill();
  await shows(page.getByRole("alert"), new RegExp(`${new URL(cluster.url).host} does not answer`));
  await heading(page, "Topics").waitFor();
  assert.deepEqual(await rows(page, "Topics", "Topic"), [["orders"]]);
});

test("a live view continues after a restart, of its own broker or another", own(3), async ({ page, cluster }) => {
  await cluster.create("alarms", { partitions: 3, replication: 1 });
  const produce = (value) => cluster.produce("alarms", [0, 1, 2].map((partition) => ({ partition, value })));
  const shown = async () => (await records(page, "Value")).join("");
  await produce("a");
  await openConsole(page, cluster, "/topics/alarms?live=true");
  await becomes(shown, "aaa");
  const restart = async (broker, notice) => {
    await broker.server.kill();
    await status(page, notice);
    await cluster.restart(broker);
  };
  await restart(cluster.brokers[0], /Interrupted/);
  await produce("b");
  await becomes(shown, "bbbaaa");
  await restart(cluster.brokers[2], /cannot be read/);
  await produce("c");
  await becomes(shown, "cccbbbaaa");
  await status(page, /^(?!.*cannot be read).*Live/s);
});
