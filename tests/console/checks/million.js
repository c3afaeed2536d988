// Searches in a million records.

import assert from "node:assert/strict";
import { button, openConsole, records, search, shows, status } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { Valve } from "../bed/valve.js";
import { becomes } from "../bed/wait.js";
import { COUNT, NEEDLE, million } from "../worlds/million.js";

const test = group("million");

test("a search shows progress, and finds the needle once after stop and resume", million, async ({ page, cluster }) => {
  // The search stops after the needle, but before the next cursor. So the resumed search receives it again.
  const valve = await Valve.before(cluster.url);
  await openConsole(page, valve, "/topics/clicks");
  await status(page, /Newest \d+ records/);
  valve.closeAfter(({ key }) => key === NEEDLE.key);
  valve.passed.length = 0;
  await search(page, { Text: "needle" });
  await becomes(() => records(page, "Key"), [[NEEDLE.key]]);

  const searched = valve.passed.findLast(({ event }) => event === "progress")?.searched ?? 0;
  const bar = page.getByRole("progressbar", { name: "Search progress" });
  await becomes(() => bar.evaluate((element) => [element["value"], element["max"]]), [searched, COUNT]);
  await shows(page.getByRole("main"), new RegExp(`${searched.toLocaleString("en-US")} of 1,000,000 offsets searched`));
  await status(page, /Searching/);

  await button(page, "Stop").click();
  await status(page, /Stopped: 1 record so far/);
  await becomes(() => valve.searches, 0);
  valve.passed.length = 0;
  await button(page, "Resume").click();
  await status(page, /Finished: 1 record found/);
  assert.deepEqual(await records(page, "Key", "Value"), [[NEEDLE.key, NEEDLE.value]]);
  assert.equal(valve.passed[0].total, COUNT - searched, "the resumed search covers exactly the rest");
  await shows(page.getByRole("main"), /1,000,000 of 1,000,000 offsets searched/);
});

test("the page keeps 500 rows, however many records match", million, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/topics/clicks?text=hay");
  await status(page, /Paused after 500 records/);
  const first = (await records(page, "Key")).flat();
  await button(page, "Continue").click();
  await status(page, /Paused after 1,000 records/);
  const second = (await records(page, "Key")).flat();
  assert.deepEqual([first.length, second.length, new Set([...first, ...second]).size], [500, 500, 1000]);
});

test("the live view keeps the newest 500 rows of a burst", million, async ({ page, cluster }) => {
  await cluster.create("burst");
  await openConsole(page, cluster, "/topics/burst");
  await cluster.produce("burst", [{ value: "first" }]);
  await button(page, "Live").click();
  await status(page, /Live/);
  await becomes(() => records(page, "Value"), [["first"]]);
  await cluster.klamm(["produce", "burst"], Array.from({ length: 1500 }, (_, n) => `${n + 1}\n`).join(""));
  await becomes(() => records(page, "Value"), Array.from({ length: 500 }, (_, n) => [`${1500 - n}`]));
});
