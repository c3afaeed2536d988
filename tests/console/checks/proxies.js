// The console and its API behind nginx.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { ADMIN, Cluster, jsonLines } from "../bed/cluster.js";
import { button, download, link, openConsole, records, shows, signIn, status } from "../bed/console.js";
import { OPERATOR, nginxFromManual, plainNginx } from "../bed/nginx.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";
import { laptop, own } from "../worlds/empty.js";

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

test("a silent stream outlasts the proxy's patience", laptop, async ({ cluster }) => {
  await cluster.create("quiet");
  const url = await plainNginx(cluster, "proxy_read_timeout 8s;");
  const text = (await fetch(`${url}/v1/topics/quiet/records?follow=true&limit=1`)).text();
  // The silence is the fault here, so it lasts for a fixed time.
  await Promise.race([text, pause(10_000)]);
  await cluster.produce("quiet", [{ value: "at last" }]);
  assert.deepEqual(jsonLines(await text).map(({ value }) => value), ["at last"]);
});

const trusting = () => Cluster.start({ isSecured: true, settings: { "klamm.http.trusted.proxies": "127.0.0.1" } });

/** As if the browser were on another machine, and a load balancer had passed its request on. */
const FROM_AFAR = { "X-Forwarded-For": "192.0.2.7" };

test("the manual's example works: TLS, a prefix and a password of the proxy", trusting, (given) => browse(given));

test("the proxy's password does no harm if it is passed on", trusting, (given) => {
  return browse(given, (example) => example.replace('proxy_set_header Authorization "";', ""));
});

test("a group with a slash is not taken for another one", trusting, async ({ page, cluster }) => {
  await cluster.create("billed");
  await cluster.commit("/billing", "billed", "beginning");
  const url = await nginxFromManual(cluster);
  await page.context().setHTTPCredentials(OPERATOR);
  await openConsole(page, { url }, "/groups/%2Fbilling");
  await signIn(page, ADMIN);
  await shows(page.getByRole("main"), /billed/);
});

test("a password is refused if the client has no TLS to the proxy", trusting, async ({ cluster }) => {
  const url = await plainNginx(cluster, "proxy_set_header X-Forwarded-Proto $scheme;");
  const headers = { ...FROM_AFAR, "Klamm-Console": "1" };
  const response = await fetch(`${url}/v1/session`, { method: "POST", headers, body: JSON.stringify(ADMIN) });
  assert.match(`${response.status} ${await response.text()}`, /^403 .*not encrypted/);
});

/** Signs in, watches a topic live, exports it and signs out. */
async function browse({ page, cluster }, edit = undefined) {
  const topic = edit ? "passed-on" : "proxied";
  await cluster.create(topic);
  const url = await nginxFromManual(cluster, edit);
  await page.context().setHTTPCredentials(OPERATOR);
  await page.setExtraHTTPHeaders(FROM_AFAR);
  await openConsole(page, { url }, "/topics");
  await signIn(page, ADMIN);
  const cookies = (await page.context().cookies()).map(({ path, secure }) => ({ path, secure }));
  assert.deepEqual(cookies, [{ path: "/kafka/v1", secure: true }]);

  await link(page, topic).click();
  await button(page, "Live").click();
  await status(page, /Live/);
  await cluster.produce(topic, [{ value: "hello" }]);
  await becomes(() => records(page, "Value"), [["hello"]]);
  await shows(page.getByRole("main"), new RegExp(`--http ${url}`));
  const file = await download(page, button(page, "Export"));
  assert.deepEqual(jsonLines(file.toString()).map(({ value }) => value), ["hello"]);
  await button(page, "Sign out").click();
  await becomes(() => page.context().cookies(), []);
}
