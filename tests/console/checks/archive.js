// Replays and tables.

import assert from "node:assert/strict";
import { block, button, dialog, field, fill, goTo, link, openConsole, rows, search } from "../bed/console.js";
import { status, submit, typedTime } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes, eventually } from "../bed/wait.js";
import { connected } from "../worlds/empty.js";
import { orders, yesterday } from "../worlds/orders.js";

const test = group("archive");

test("the hour of a search is replayed into another topic", connected, async ({ page, cluster }) => {
  await cluster.create("sales", { partitions: 2, configs: { "remote.storage.enable": true } });
  await cluster.produce("sales", orders({ count: 180, start: yesterday(17), partitions: 2 }));
  const [from, until] = [yesterday(18), yesterday(19)];

  await openConsole(page, cluster, "/topics/sales");
  await search(page, { Range: "Between times", "From (UTC)": typedTime(from), "Until (UTC)": typedTime(until) });
  await status(page, /Finished: 60 records found/);
  await link(page, "Replay…").click();
  assert.equal(await field(dialog(page, "Create replay"), "From (UTC)").inputValue(), typedTime(from));
  await submit(page, "Create replay", { "Target topic": "sales.again", Name: "that-hour" });
  await eventually(async () => {
    const replay = (await rows(page, "Replays", "Replay", "Target", "State")).find(([name]) => name === "that-hour");
    assert.match(replay.join(" "), /^that-hour sales.again done(?!.*NaN)/);
  });

  assert.equal((await cluster.json("replay", "status", "that-hour"))[0].state, "done");
  const content = ({ partition, timestamp, key, value }) => ({ partition, timestamp, key, value });
  const originals = (await cluster.consume("sales")).filter(({ timestamp }) => timestamp >= from && timestamp < until);
  assert.deepEqual((await cluster.consume("sales.again")).map(content), originals.map(content));
});

test("a table has the same DDL as from klamm table ddl", connected, async ({ page, cluster }) => {
  const configs = { "remote.storage.enable": true, "klamm.table.enable": true, "klamm.table.flush.ms": 1000 };
  await cluster.create("trips", { configs });
  await cluster.produce("trips", orders({ count: 25, start: yesterday(12) }));
  await cluster.archived("trips", ({ log, table }) => log?.end === 25 && table?.end === 25);

  await openConsole(page, cluster, "/");
  await goTo(page, "Archive");
  const listed = () => rows(page, "Archived topics", "Topic", "Archived records", "Table");
  await becomes(async () => (await listed()).find(([name]) => name === "trips"), ["trips", "25", "up to date"]);
  await button(page, "Show DDL of trips").click();
  for (const engine of ["DuckDB", "Athena"]) {
    await fill(page, { Engine: engine });
    const printed = await cluster.klamm(["table", "ddl", "trips", "--engine", engine.toLowerCase()]);
    await becomes(async () => (await block(page, "DDL").textContent()).trim(), printed.trim());
  }
});

test("a table shows its rows, its errors and the last one", connected, async ({ page, cluster }) => {
  const configs = { "remote.storage.enable": true, "klamm.table.enable": true, "klamm.table.flush.ms": 1000 };
  await cluster.create("notes", { configs });
  await cluster.produce("notes", [{ value: "{}" }, { value: "cut short" }, { value: "{}" }]);
  await cluster.archived("notes", ({ table }) => table?.end === 3);

  await openConsole(page, cluster, "/tables");
  const listed = () => rows(page, "Archived topics", "Topic", "Rows", "Errors");
  await becomes(async () => (await listed()).find(([name]) => name === "notes"), ["notes", "2", "1"]);
  await page.getByText("the value is not JSON").waitFor();
  await page.getByRole("link", { name: "partition 0, offset 1" }).click();
  await page.getByText("cut short").waitFor();
});

test("a topic gets a table with the columns of its records", connected, async ({ page, cluster }) => {
  await cluster.create("meters");
  await cluster.produce("meters", [{ key: "a", value: '{"kwh": 1.5, "place": "Köln"}' }]);

  await openConsole(page, cluster, "/tables");
  await button(page, "Create table").click();
  await fill(dialog(page, "Create table"), { Topic: "meters" });
  const columns = [["kwh", "double"], ["place", "string"], ["_rest", "string"]];
  await becomes(() => rows(page, "Columns for values", "Column", "Type"), columns);
  await submit(page, "Create table", {});
  const listed = () => rows(page, "Archived topics", "Topic", "Rows", "Errors");
  await becomes(async () => (await listed()).find(([name]) => name === "meters"), ["meters", "1", "0"]);
});
