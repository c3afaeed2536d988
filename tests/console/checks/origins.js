// A page of another origin can do nothing with the console. It is served from another port of the same host. That is
// the hardest case: browsers count it as the same site, and send even a `SameSite=Strict` cookie along.

import assert from "node:assert/strict";
import { ADMIN } from "../bed/cluster.js";
import { openConsole } from "../bed/console.js";
import { serve } from "../bed/ports.js";
import { group } from "../bed/suite.js";
import { laptop, secured } from "../worlds/empty.js";

const test = group("origins");

const OTHER_PAGE = `${await serve((_, response) => {
  response.writeHead(200, { "Content-Type": "text/html" }).end("<!doctype html><title>Another page</title><body>");
})}/other`;

test("another page triggers no action on a broker without logins", laptop, triggersNothing);
test("another page triggers no action with the cookie of an administrator", secured, triggersNothing);

test("another page cannot frame the console", laptop, async ({ page, cluster }) => {
  await page.goto(OTHER_PAGE);
  const addFrame = (src) => {
    const frame = Object.assign(document.createElement("iframe"), { src });
    return new Promise((resolve) => document.body.appendChild(frame).addEventListener("load", () => resolve(null)));
  };
  await page.evaluate(addFrame, OTHER_PAGE);
  await page.evaluate(addFrame, `${cluster.url}/`);
  const [, allowed, refused] = page.frames();
  assert.equal(await allowed.evaluate(() => location.href), OTHER_PAGE);
  assert.match(await refused.evaluate(() => location.href), /^chrome-error:/);
});

/** @type {import("../bed/suite.js").Body} */
async function triggersNothing({ page, cluster }) {
  await cluster.create("precious");
  await openConsole(page, cluster, "/topics", ADMIN);
  const topics = `${cluster.url}/v1/topics`;
  const create = (topic) => ({ method: "POST", body: JSON.stringify({ topic }) });
  const headers = { "Klamm-Console": "1" };
  const send = (url, init) => page.evaluate(request, { url, init: { credentials: "include", ...init } });
  assert.equal(await send(topics, { ...create("by-the-console"), headers }), "success");

  await page.goto(OTHER_PAGE);
  assert.equal(await send(topics, {}), "blocked");
  assert.equal(await send(topics, { ...create("by-fetch"), headers }), "blocked");
  assert.equal(await send(`${topics}/precious`, { method: "DELETE", headers }), "blocked");
  // The browser sends these without asking the broker first, so the broker has to refuse them.
  await send(topics, { ...create("by-blind-fetch"), headers, mode: "no-cors" });
  await send(`${topics}/precious/records`, { method: "POST", body: '{"value": "planted"}', mode: "no-cors" });
  const [response] = await Promise.all([page.waitForResponse(topics), page.evaluate(submitForm, topics)]);
  assert.equal(response.status(), 403);

  const names = (await cluster.json("topic", "list")).map(({ topic }) => topic);
  assert.deepEqual(names.filter((name) => /^(by-|precious)/.test(name)).sort(), ["by-the-console", "precious"]);
  assert.deepEqual(await cluster.consume("precious"), []);
}

/** In the browser: sends a request, and tells what the page learns from it. */
async function request({ url, init }) {
  const response = await fetch(url, init).catch(() => null);
  if (!response) return "blocked";
  return response.ok ? "success" : `status ${response.status}`;
}

/** In the browser: submits a form whose body, `NAME=VALUE`, is valid JSON. */
function submitForm(action) {
  const form = Object.assign(document.createElement("form"), { action, method: "post", enctype: "text/plain" });
  const name = '{"topic": "by-form", "configs": {"klamm.table.prefix": "a';
  form.append(Object.assign(document.createElement("input"), { name, value: 'b/"}}' }));
  document.body.appendChild(form).submit();
}
