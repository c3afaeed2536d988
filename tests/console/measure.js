// Measures how fast the console's first page appears, and how much memory the console costs the broker. It is not a
// test: `node tests/console/measure.js` prints the figures of `target/release/klamm`, or of KLAMM_BINARY.

import fs from "node:fs";
import { launchBrowser } from "./bed/browser.js";
import { goTo, heading, link, openConsole, search, status, table } from "./bed/console.js";
import { PATIENCE_MS } from "./bed/wait.js";
import { million } from "./worlds/million.js";

const LOADS = 21;

const browser = await launchBrowser();
const cluster = await million();
const proc = `/proc/${cluster.brokers[0].server.child.pid}`;

const before = memory();
const loads = [];
for (let load = 0; load < LOADS; load++) loads.push(await loadFirstPage());
const times = loads.map(({ ms }) => Math.round(ms)).sort((one, other) => one - other);
const median = times[(LOADS - 1) / 2];
console.log(`first table, cold cache: median ${median} ms (${times[0]} to ${times.at(-1)}, ${LOADS} loads)`);
console.log(`compressed bodies for it: ${loads[0].bytes} bytes in ${loads[0].requests} requests`);

const page = await newPage();
await visitAllPages();
const { bytes, requests } = await page.evaluate(transferred, "/console/");
console.log(`compressed files of all pages: ${bytes} bytes in ${requests} requests`);
const afterPages = memory();
const { peak, seconds } = await searchAll();
console.log(`search of a million records: ${seconds.toFixed(1)} s`);

console.log("\nbroker's memory in MiB     RSS  of which anonymous");
const moments = { before, "after all pages": afterPages, "search, peak": peak };
for (const [when, { rss, anonymous }] of Object.entries(moments)) {
  console.log(when.padEnd(22) + rss.toFixed(1).padStart(8) + anonymous.toFixed(1).padStart(20));
}
await browser.close();
process.exit(0);

/** A page in a new profile. It has none of the tests' instrumentation, which would slow it down. */
async function newPage() {
  const page = await browser.newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  return page;
}

/** Measures from the start of the navigation to the frame that shows the overview's first table. */
async function loadFirstPage() {
  const page = await newPage();
  await page.addInitScript(() => {
    window["firstTable"] = new Promise((resolve) => {
      const look = () => document.querySelector("tbody tr") && requestAnimationFrame(() => resolve(performance.now()));
      new MutationObserver(look).observe(document, { childList: true, subtree: true });
    });
  });
  await page.goto(cluster.url, { waitUntil: "commit" });
  const ms = await page.evaluate(() => window["firstTable"]);
  const sizes = await page.evaluate(transferred, "/");
  await page.close();
  return { ms, ...sizes };
}

/** In the browser: adds up the compressed bodies of the responses so far whose path has this prefix. */
function transferred(prefix) {
  const all = ["navigation", "resource"].flatMap((type) => performance.getEntriesByType(type));
  const entries = all.filter(({ name }) => new URL(name).pathname.startsWith(prefix));
  return { requests: entries.length, bytes: entries.reduce((sum, entry) => sum + entry["encodedBodySize"], 0) };
}

async function visitAllPages() {
  await openConsole(page, cluster, "/");
  for (const section of ["Schemas", "Groups", "Brokers", "Latency", "Devices", "Push", "Mirrors", "Replays", "Archive", "Permissions", "Topics"]) {
    await goTo(page, section);
    await heading(page, section).waitFor();
    await page.getByText("Loading…").first().waitFor({ state: "detached" });
  }
  await link(page, "clicks").click();
  for (const tab of ["Partitions", "Settings"]) {
    await link(page, tab).click();
    await table(page, tab).waitFor();
  }
  await link(page, "Messages").click();
  await status(page, /Newest/);
}

async function searchAll() {
  // The kernel tracks the peak of the RSS, and this resets it. The anonymous part has to be sampled.
  fs.writeFileSync(`${proc}/clear_refs`, "5");
  let anonymous = 0;
  const sampler = setInterval(() => (anonymous = Math.max(anonymous, memory().anonymous)), 5);
  const start = performance.now();
  await search(page, { Filter: 'value.note == "needle"' });
  await status(page, /Finished: 1 record found/);
  const seconds = (performance.now() - start) / 1000;
  clearInterval(sampler);
  return { seconds, peak: { rss: memory().peak, anonymous } };
}

function memory() {
  const text = fs.readFileSync(`${proc}/status`, "utf8");
  const mebibytes = (name) => Number(text.match(new RegExp(`${name}:\\s+(\\d+)`))[1]) / 1024;
  return { rss: mebibytes("VmRSS"), anonymous: mebibytes("RssAnon"), peak: mebibytes("VmHWM") };
}
