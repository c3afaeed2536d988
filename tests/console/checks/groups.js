// The tasks on the pages of consumer groups.

import assert from "node:assert/strict";
import { button, dialog, fact, fill, goTo, link, openConsole, records, rows, shows, submit } from "../bed/console.js";
import { search, status } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";
import { connected } from "../worlds/empty.js";
import { HOUR, orders } from "../worlds/orders.js";

const test = group("groups");

test("the page explains why a group is lagging, and a reset ends the lag", connected, async ({ page, cluster }) => {
  await cluster.create("invoices", { partitions: 3 });
  // Partition 1 is stuck at its offset 10, which is five hours old. The test would have to take half an hour to see 6.
  const invoices = orders({ count: 300, start: Date.now() - 5 * HOUR - 31_000, stepMs: 1000, partitions: 3 });
  await cluster.produce("invoices", invoices);
  await cluster.commit("billing", "invoices", "end");
  await cluster.commit("billing", "invoices:1", 10);
  const leave = await cluster.join("billing", "invoices", "billing-7");
  const describe = async () => (await cluster.json("group", "describe", "billing"))[0];

  await openConsole(page, cluster, "/");
  await goTo(page, "Groups");
  const listed = () => rows(page, "Consumer groups", "Group", "Members", "Lag in records", "Lag in time");
  await becomes(async () => (await listed()).find(([name]) => name === "billing"), ["billing", "1", "90", "5 h"]);
  await link(page, "billing").click();
  await shows(page.getByRole("main"), /90 records behind.* 5 h old.*invoices-1 holds 100 % of the lag.* billing-7 /s);
  const described = await describe();
  assert.equal(Math.round((described.lag_seconds * 1000) / HOUR), 5);
  assert.deepEqual(
    await rows(page, "Partitions", "Partition", "Committed", "End", "Lag"),
    described.partitions.map(({ partition, committed, end, lag }) => [partition, committed, end, lag].map(String)),
  );
  assert(await button(page, "Reset offsets").isDisabled(), "a group with members cannot be reset");

  await link(page, "Show its next record").click();
  await becomes(async () => (await records(page, "Offset", "Key"))[0], ["10", invoices[31].key]);
  await leave();
  await page.goBack();

  await button(page, "Reset offsets").click();
  const form = dialog(page, "Reset offsets");
  await fill(form, { "Move to": "End" });
  await button(form, "Preview").click();
  await shows(form.getByRole("status"), /read 0 records again, and skip 90 records/);
  const planned = await cluster.json("group", "reset", "billing", "--topic", "invoices", "--to", "end");
  assert.deepEqual(
    await rows(form, "Preview", "Partition", "Committed", "New offset"),
    planned.map((row) => [`invoices-${row.partition}`, `${row.committed}`, `${row.new}`]),
  );
  assert.equal((await describe()).lag, 90, "a preview changes nothing");
  await submit(page, "Reset offsets");
  await becomes(() => fact(page, "Lag in records"), "0");
  assert.equal((await describe()).lag, 0);
});

test("an open transaction is named by searches, by the group and in a list", connected, async ({ page, cluster }) => {
  await cluster.create("transfers", { partitions: 2 });
  await cluster.produce("transfers", [{ partition: 0, value: "before" }]);
  const commit = await cluster.begin("nightly-import", "transfers", ["inside"]);
  const timestamp = Date.now() - HOUR;
  await cluster.produce("transfers", Array(20).fill({ partition: 0, timestamp, value: "waiting" }));
  await cluster.commit("ledger", "transfers", "end");
  await cluster.join("ledger", "transfers", "ledger-1");
  const named = /nightly-import has been open for \d+ s/;

  await openConsole(page, cluster, "/topics/transfers");
  await search(page, { Text: "waiting" });
  await status(page, /Finished up to an open transaction: 0 records found.*21 offsets/s);
  await status(page, named);
  await button(page, "Show uncommitted records").click();
  await status(page, /Finished: 20 records found/);
  assert(await page.getByRole("checkbox", { name: "Include uncommitted" }).isChecked());

  await goTo(page, "Groups");
  const listed = () => rows(page, "Open transactions", "Transaction", "Partition", "Offsets held back");
  await becomes(listed, [["nightly-import", "transfers-0", "21"]]);
  await link(page, "ledger").click();
  await shows(page.getByRole("main"), named);
  assert.doesNotMatch(await page.getByRole("main").innerText(), /slow or stuck|Measuring/);

  await commit();
  await openConsole(page, cluster, "/topics/transfers/transactions");
  await becomes(listed, [["None.", null, null]]);
});

test("a group without an offset in one partition has at least the lag of the others", connected, async (given) => {
  const { page, cluster } = given;
  await cluster.create("parcels", { partitions: 2 });
  await cluster.produce("parcels", orders({ count: 100, start: Date.now() - 3 * HOUR, stepMs: 1, partitions: 2 }));
  await cluster.commit("couriers", "parcels:0", 10);
  await openConsole(page, cluster, "/topics/parcels/consumers");
  const listed = () => rows(page, "Consumer groups", "Lag in records", "Lag in time");
  await becomes(listed, [["at least 40", "at least 3 h"]]);
  await link(page, "couriers").click();
  await shows(page.getByRole("main"), /at least 40 records behind.*at least 3 h old.*parcels-1 is unknown/s);
  assert.equal(await fact(page, "Lag in records"), "at least 40");
});
