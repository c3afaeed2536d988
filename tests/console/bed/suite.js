// Collects the tests and runs them. A world is a cluster with data. It starts with its first test and stops after its
// last. Tests of one world run one at a time, in no promised order; those of different worlds run side by side.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { stripVTControlCharacters } from "node:util";
import { RESULTS } from "./places.js";
import { Visitor } from "./visitor.js";
import { within } from "./wait.js";

const WORLDS_AT_A_TIME = 3;
const TEST_LIMIT_MS = 600_000;

/**
 * @typedef {import("./cluster.js").Cluster} Cluster
 * @typedef {() => Promise<Cluster>} World
 * @typedef {(given: {page: import("playwright-core").Page, cluster: Cluster}) => Promise<void>} Body
 * @typedef {{name: string, world: World | null, body: Body}} Test
 */

/** @type {Test[]} */
export const tests = [];

/**
 * Returns the function that adds tests to a group. A test without a world gets neither cluster nor page.
 * @returns {(claim: string, world: World | null, body: Body) => void}
 */
export function group(name) {
  return (claim, world, body) => void tests.push({ name: `${name}: ${claim}`, world, body });
}

/** Runs tests, prints the result of each, and returns how many have failed. */
export async function runTests(selected, browser) {
  const worlds = [...new Set(selected.map((test) => test.world))];
  let failed = 0;
  const lane = async () => {
    while (worlds.length > 0) {
      const world = worlds.shift();
      const started = world?.();
      for (const test of selected.filter((test) => test.world === world)) {
        if (!(await report(test, () => runTest(test, started, browser)))) failed++;
      }
      await (await started?.catch(() => null))?.stop();
    }
  };
  await Promise.all(Array.from({ length: WORLDS_AT_A_TIME }, lane));
  return failed;
}

/** Prints a result in the form that `cargo ci` reads. */
async function report(test, run) {
  const start = performance.now();
  const took = () => `${((performance.now() - start) / 1000).toFixed(1)} s`;
  try {
    await within(TEST_LIMIT_MS, "the test", run());
    console.log(`${test.name} ... ok (${took()})`);
    return true;
  } catch (error) {
    const places = error.stack.split("\n").filter((line) => /^ +at .*\/console\/(checks|worlds)\//.test(line));
    const message = stripVTControlCharacters(error.message).slice(0, 4000).trimEnd();
    const reason = [message, ...places.map((line) => line.trim())].join("\n");
    console.log(`${test.name} ... FAILED (${took()})\n${reason.replace(/^/gm, "    ")}`);
    return false;
  }
}

async function runTest(test, started, browser) {
  if (!started) return test.body({});
  const cluster = await started;
  const visitor = await Visitor.create(browser);
  try {
    await test.body({ page: visitor.page, cluster });
    assert(visitor.problems.length === 0, "the browser has reported problems");
  } catch (error) {
    const folder = await keepEvidence(test, visitor.page, cluster);
    error.message = [error.message.slice(0, 3000).trimEnd(), ...visitor.problems, `see ${folder}`].join("\n");
    throw error;
  } finally {
    await visitor.close();
  }
}

/** Saves the brokers' logs, and the page as a picture and as a screen reader sees it. Returns their folder. */
async function keepEvidence(test, page, cluster) {
  const folder = path.join(RESULTS, test.name.replace(/\W+/g, "-").slice(0, 80));
  fs.mkdirSync(folder, { recursive: true });
  for (const { id, server } of cluster.brokers) fs.writeFileSync(path.join(folder, `broker-${id}.log`), server.log);
  try {
    await page.screenshot({ path: path.join(folder, "page.png"), timeout: 10_000 });
    fs.writeFileSync(path.join(folder, "page.txt"), await page.locator("body").ariaSnapshot({ timeout: 10_000 }));
  } catch {
    // A page that no longer responds has no picture.
  }
  return folder;
}
