// The life of a topic.

import assert from "node:assert/strict";
import { button, dialog, fact, field, fill, heading, link, openConsole, records } from "../bed/console.js";
import { rows, shows, status, submit } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";
import { laptop } from "../worlds/empty.js";
import { DAY } from "../worlds/orders.js";

const test = group("topics");

test("a topic is created, written to, emptied, configured, enlarged and deleted", laptop, async ({ page, cluster }) => {
  const changedSettings = async () => {
    const changed = (await cluster.json("config", "get", "topic", "visits")).filter(({ source }) => source === "topic");
    return changed.map(({ name, value }) => `${name}=${value}`);
  };
  await openConsole(page, cluster, "/topics");
  await button(page, "Create topic").click();
  await submit(page, "Create topic", { Name: "visits", Partitions: "2", Settings: "retention.ms = 1d" });
  await heading(page, "visits").waitFor();
  assert.deepEqual(await changedSettings(), ["retention.ms=86400000"]);

  await button(page, "Produce record").click();
  await submit(page, "Produce record", { Key: "ada", Value: "hello" }, "Produce");
  await becomes(() => records(page, "Key", "Value"), [["ada", "hello"]]);
  assert.equal(await cluster.klamm(["consume", "visits", "--exit-at-end", "--format", "%k %s"]), "ada hello");

  await button(page, "Empty topic").click();
  await submit(page, "Empty topic", { "Type the name to confirm": "visits" });
  await becomes(() => records(page, "Key"), []);
  assert.deepEqual(await cluster.consume("visits"), []);

  await link(page, "Settings").click();
  await button(page, "Edit max.message.bytes").click();
  await submit(page, "Edit setting", { "max.message.bytes": "2000000" }, "Save");
  await button(page, "Restore default of retention.ms").click();
  await submit(page, "Restore default");
  assert.deepEqual(await changedSettings(), ["max.message.bytes=2000000"]);

  await link(page, "Partitions").click();
  await button(page, "Add partitions").click();
  await submit(page, "Add partitions", { "New total": "5" });
  await becomes(() => fact(page, "Partitions"), "5");
  assert.equal((await cluster.json("topic", "describe", "visits"))[0].partitions.length, 5);

  await button(page, "Delete topic").click();
  await field(page, "Type the name to confirm").fill("visit");
  assert(await button(dialog(page, "Delete topic"), "Delete topic").isDisabled());
  await submit(page, "Delete topic", { "Type the name to confirm": "visits" });
  await heading(page, "Topics").waitFor();
  assert(!(await cluster.json("topic", "list")).some(({ topic }) => topic === "visits"));
  await becomes(async () => (await rows(page, "Topics", "Topic")).flat().includes("visits"), false);
});

test("a refused topic says why, and the form keeps its values", laptop, async ({ page, cluster }) => {
  await cluster.create("taken");
  await openConsole(page, cluster, "/topics");
  await button(page, "Create topic").click();
  const form = dialog(page, "Create topic");
  const check = async (values, reason) => {
    await fill(form, values);
    await button(form, "Create topic").click();
    await shows(form.getByRole("alert"), reason);
  };
  await check({ Name: "taken", Partitions: "7" }, /exists/);
  await check({ Name: "free", Settings: "retention.ms=soon" }, /retention\.ms/);
  assert.equal(await field(form, "Partitions").inputValue(), "7");
});

test("a setting has units, and one that deletes records says how many", laptop, async ({ page, cluster }) => {
  await cluster.create("diary");
  const days = [10, 9, 4, 2, 1];
  await cluster.produce("diary", days.map((ago) => ({ timestamp: Date.now() - ago * DAY, value: "dear diary" })));
  const retention = async () => {
    return (await cluster.json("config", "get", "topic", "diary")).find(({ name }) => name === "retention.ms").value;
  };
  await openConsole(page, cluster, "/topics/diary/settings");
  await button(page, "Restore default of retention.ms").click();
  await button(dialog(page, "Restore default"), "Restore default").click();
  await status(page, /older than 7 d\..* about 2 records/);
  await button(page, "Cancel").click();

  await button(page, "Edit retention.ms").click();
  const form = dialog(page, "Edit setting");
  await shows(form, /How long records are kept/);
  for (const [typed, effect] of [["30", /older than 30 ms\..* 5 records/], ["3d", /older than 3 d\..* 3 records/]]) {
    await fill(form, { "retention.ms": typed });
    await button(form, "Save").click();
    await status(page, effect);
  }
  assert.equal(await retention(), "-1");
  await submit(page, "Edit setting", {}, "Save and delete");
  assert.equal(await retention(), `${3 * DAY}`);
});
