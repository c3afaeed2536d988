// The console and its API behind nginx.

import assert from "node:assert/strict";
import { plainNginx } from "../bed/nginx.js";
import { group } from "../bed/suite.js";
import { own } from "../worlds/empty.js";

const test = group("proxies");

test("an aborted export fails behind nginx with its defaults", own(1), async ({ cluster }) => {
  const url = await plainNginx(cluster);
  const exported = (topic, query = "") => fetch(`${url}/v1/topics/${topic}/records${query}`);
  for (const topic of ["deleted", "kept"]) {
    await cluster.create(topic);
    await cluster.produce(topic, Array(3000).fill({ value: "x".repeat(1000) }));
  }
  assert.equal((await (await exported("kept")).text()).match(/\n/g).length, 3000);

  // With `follow`, they cannot end before the fault.
  const [ofDeleted, ofKept] = await Promise.all(["deleted", "kept"].map((topic) => exported(topic, "?follow=true")));
  const failures = [ofDeleted, ofKept].map((response) => response.text().then(() => "complete", () => "failed"));
  await cluster.klamm(["topic", "delete", "deleted"]);
  assert.equal(await failures[0], "failed");
  await cluster.brokers[0].server.kill();
  assert.equal(await failures[1], "failed");
});
