// Push delivery and the ports for devices.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { Cluster } from "../bed/cluster.js";
import { button, dialog, goTo, openConsole, rows, shows, submit, fill } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { becomes } from "../bed/wait.js";

const test = group("push");

function open() {
  return Cluster.start({ settings: { "klamm.push.allow": "127.0.0.1", "klamm.ingest.listeners": "127.0.0.1:0" } });
}

test("the record of a device reaches a service that was subscribed in the console", open, async ({ page, cluster }) => {
  const service = createServer((_, response) => response.end()).unref();
  await once(service.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (service.address());
  await cluster.create("readings");

  await openConsole(page, cluster, "/push");
  await button(page, "Create subscription").click();
  const form = dialog(page, "Create subscription");
  await fill(form, { Name: "alarms", Topic: "readings", Destination: `http://127.0.0.1:${port}` });
  await button(form, "Create subscription").click();
  await shows(dialog(page, "Subscription created"), /whsec_/);
  await button(page, "Close").click();

  await goTo(page, "Devices");
  await becomes(() => rows(page, "Ports", "Records"), [["0"]]);
  const [[address]] = await rows(page, "Ports", "Address");
  assert((await fetch(`${address}/v1/topics/readings/records`, { method: "POST", body: "21.5" })).ok);
  await becomes(() => rows(page, "Ports", "Records", "Refusals"), [["1", "none"]]);

  await goTo(page, "Push");
  await becomes(() => rows(page, "Subscriptions", "State", "Delivered"), [["running", "1"]]);
  await button(page, "Pause alarms").click();
  await submit(page, "Pause alarms", {}, "Pause subscription");
  assert.equal((await cluster.json("push", "status"))[0].state, "paused");
});
