// Makes the showcase look the same in every run. The clock stands still, and the values in real responses that differ
// between runs are replaced: ids, ports, leaders, sizes, rates, ages and latencies. Only fields that a response has are
// replaced, so a field that the broker no longer sends is missing in the picture, too.

import assert from "node:assert/strict";
import { eventually } from "../bed/wait.js";
import { NOW } from "./showcase.js";

const CLUSTER = "dK45K2_BQG66xjLv-5hUtQ";
const VERSION = "0.1.0";
const RECORD_BYTES = 171;
const SECONDS_PER_OFFSET = 124;
const MEDIANS_MS = { produce: 0.42, fetch: 0.3, turn: 0.03, write: 0.02, fsync: 1.1 };

/** @type {[RegExp, (body: any) => void][]} */
const REPLACEMENTS = [
  [/^session$/, (session) => replace(session, { cluster: CLUSTER, version: VERSION })],
  [/^topics$/, ({ topics }) => topics.forEach(steadyTopic)],
  [/^topics\/[^/]+$/, steadyTopic],
  [/^groups$/, ({ groups }) => groups.forEach(steadyGroup)],
  [/^groups\/[^/]+$/, steadyGroup],
  [/^cluster$/, steadyCluster],
  [/^cluster\/cost$/, steadyCost],
  [/^devices$/, ({ ports }) => ports.forEach((port) => replace(port, { urls: [`mqtt://kafka${port.broker}:1883`] }))],
  [/^latency$/, ({ brokers }) => brokers.forEach(steadyLatency)],
  [/^archive$/, ({ brokers }) => brokers.forEach(({ requests }) => replace(requests, { dollars_per_month: 0.61 }))],
];

/** @param {import("playwright-core").Page} page */
export async function holdStill(page) {
  await page.addInitScript(stopClocks, NOW);
  const replacement = (url) => REPLACEMENTS.find(([path]) => path.test(url.pathname.replace("/v1/", "")))?.[1];
  await page.route(
    (url) => Boolean(replacement(url)),
    async (route) => {
      const json = await eventually(() => fetchHealthy(route)).catch(() => null);
      // The real response then shows in the picture what is wrong.
      if (!json) return route.continue();
      replacement(new URL(route.request().url()))(json);
      await route.fulfill({ json });
    },
  );
}

/** On a busy machine, a broker is sometimes too late for one response. */
async function fetchHealthy(route) {
  const response = await route.fetch();
  const text = await response.text();
  assert(response.ok() && !/"unreachable":\[\{|"well":false|"(under_replicated|without_leader)":[1-9]/.test(text));
  return JSON.parse(text);
}

/** In the browser. Playwright's own clock is not used, because its timers hide uncaught errors. */
function stopClocks(now) {
  Date.now = () => now;
  window.Date = new Proxy(Date, { construct: (Real, given) => Reflect.construct(Real, given.length ? given : [now]) });
  // Rates and trends would appear after some polls.
  performance.now = () => 0;
}

/** Removes the port from the commands in a page. They then read as on the default port. */
export function hidePort(page) {
  return page.evaluate(() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      const [node, option] = [texts.currentNode, ` --http ${location.host}`];
      if (node.nodeValue.includes(option)) node.nodeValue = node.nodeValue.replace(option, "");
    }
  });
}

function replace(object, values) {
  for (const [name, value] of Object.entries(values)) if (object[name] != null) object[name] = value;
}

function steadyTopic(topic) {
  replace(topic, { bytes: topic.records * RECORD_BYTES });
  for (const one of Array.isArray(topic.partitions) ? topic.partitions : []) {
    const replicas = one.replicas.map((_, index) => ((one.partition + index) % 3) + 1);
    replace(one, { leader: replicas[0], replicas, isr: replicas, bytes: (one.end - one.begin) * RECORD_BYTES });
  }
}

function steadyGroup(group) {
  const member = "billing-1-7bc80cc2-9304-4eb2-ae8c-178accec1e67";
  const oldestLag = { billing: 90, "fraud-check": 2 }[group.group] ?? 0;
  const seconds = oldestLag * SECONDS_PER_OFFSET;
  replace(group, { lag_seconds: seconds, lag_seconds_at_least: seconds });
  for (const one of group.partitions ?? []) replace(one, { member, lag_seconds: one.lag * SECONDS_PER_OFFSET });
  for (const one of Array.isArray(group.members) ? group.members : []) replace(one, { member });
}

function steadyCluster(cluster) {
  replace(cluster, { cluster: CLUSTER, controller: 1 });
  for (const one of cluster.brokers) {
    const id = one.broker;
    replace(one, { address: `kafka${id}:9092`, version: VERSION, leads: id === 1 ? 7 : 6, replicas: 19 });
    replace(one, { total_bytes: 500e9, free_bytes: 330e9 - id * 21e9 });
    replace(one, { in_bytes_per_second: 3e6 + id * 150e3, out_bytes_per_second: 6e6 + id * 310e3 });
  }
}

/** An hour at 15 MB/s in three zones. The showcase itself has no racks, so its total is null. */
function steadyCost(cost) {
  const item = (traffic, [same, other, unknown], measured_dollars, estimated_dollars) => {
    return { traffic, bytes_per_second: { same, other, unknown }, measured_dollars, estimated_dollars };
  };
  const items = [
    item("replication", [0, 30e6, 0], 1468.51, 0),
    item("producers", [0, 0, 15e6], 0, 489.5),
    item("consumers", [15e6, 0, 0], 0, 0),
  ];
  const relay = {
    title: "Replicate through the relay",
    saved_dollars: 551.35,
    topics: ["orders"],
    action: "Set klamm.relay=spare on the topics. The saving is net of $183 for more requests to S3.",
    commands: ["klamm config set topic orders klamm.relay=spare"],
    caveat: "Consumers that read from a relayed replica get records about 0.3 s later.",
  };
  const notes = ["the estimate assumes that clients with an unknown zone are spread evenly over 3 zones"];
  replace(cost, { seconds_min: 3600, seconds_max: 3600, estimated_dollars: 489.5, items, advice: [relay], notes });
  if (cost.dollars === null) cost.dollars = 1958.01;
}

/** A quiet hour, with ten slow minutes on broker 2. */
function steadyLatency(latency) {
  replace(latency, { now: NOW });
  const steps = 3600 / latency.step_seconds;
  for (const series of latency.series) {
    const percentiles = (count, noise, spike) => {
      const p50 = MEDIANS_MS[series.name] * (1 + noise / 8);
      return { count, p50, p99: p50 * (3 + noise) * spike, "p99.9": p50 * (7 + 5 * noise) * spike };
    };
    const point = (_, step) => {
      const noise = ((step * step * 31 + latency.broker * 17 + step * series.name.length) % 23) / 23;
      const spike = latency.broker === 2 && step >= 70 && step < 90 ? 4 : 1;
      return { time: NOW - (steps - 1 - step) * latency.step_seconds * 1000, ...percentiles(9000, noise, spike) };
    };
    const hour = percentiles(9000 * steps, latency.broker / 4, latency.broker === 2 ? 2 : 1);
    replace(series, { hour, points: Array.from({ length: steps }, point) });
  }
}
