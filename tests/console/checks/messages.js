// The tasks on the page of a topic's messages.

import assert from "node:assert/strict";
import { byPosition, jsonLines } from "../bed/cluster.js";
import { block, button, download, fact, field, link, openConsole, openRecord, records } from "../bed/console.js";
import { search, shows, status, submit, typedTime } from "../bed/console.js";
import { PAYMENT_SCHEMA_ID, avroPayment } from "../bed/registry.js";
import { group } from "../bed/suite.js";
import { Valve } from "../bed/valve.js";
import { becomes } from "../bed/wait.js";
import { connected, laptop } from "../worlds/empty.js";
import { DAY, HOUR, iso, orders, yesterday } from "../worlds/orders.js";

const test = group("messages");

test("order 4711 from last night is found, although it is only in S3", connected, async ({ page, cluster }) => {
  const configs = { "remote.storage.enable": true, "local.retention.ms": 1000, "segment.ms": 1000 };
  await cluster.create("orders", { partitions: 3, configs });
  const [from, until] = [yesterday(0) - 2 * HOUR, yesterday(6)];
  const night = orders({ first: 4500, count: 480, start: from, partitions: 3 });
  const wanted = night.find(({ key }) => key === "order-4711");
  const dayBefore = { ...wanted, timestamp: from - DAY, value: '{"id":4711,"status":"a test of the day before"}' };
  await cluster.produce("orders", [dayBefore, ...night]);
  await cluster.archived("orders", ({ local_start, log_end }) => local_start === log_end);
  await cluster.produce("orders", orders({ first: 5000, count: 9, start: Date.now(), stepMs: 1, partitions: 3 }));

  await openConsole(page, cluster, "/topics");
  await link(page, "orders").click();
  const range = { Range: "Between times", "From (UTC)": typedTime(from), "Until (UTC)": typedTime(until) };
  await search(page, { Filter: "value.id == 4711", ...range, "Late records": "Up to 1 hour" });
  await status(page, /Finished: 1 record found/);
  await status(page, /480 records .*archive.* \d+ requests to the store/s);

  const conditions = ["--filter", "value.id == 4711", "--from", iso(from), "--until", iso(until)];
  const [found, ...others] = await cluster.json("search", "orders", ...conditions);
  assert.deepEqual([found.value, others], [wanted.value, []]);
  const panel = await openRecord(page, found);
  assert.deepEqual(JSON.parse(await block(panel, "Value").innerText()), JSON.parse(wanted.value));
  assert.equal(await fact(panel, "Storage"), "archived");
});

test("key, text, header, partition and offsets select the right records", laptop, async ({ page, cluster }) => {
  await cluster.create("selected", { partitions: 2 });
  await cluster.produce("selected", orders({ count: 60, start: yesterday(12), partitions: 2 }));
  const all = (await cluster.consume("selected")).sort((one, other) => one.timestamp - other.timestamp);
  await openConsole(page, cluster, "/topics/selected");
  const check = async (values, isWanted) => {
    await search(page, { Key: "", Text: "", Filter: "", ...values });
    const keys = all.filter(isWanted).map(({ key }) => [key]);
    // Without a range, the newest come first.
    if (!values.Range) keys.reverse();
    await becomes(() => records(page, "Key"), keys);
  };
  await check({ Key: "order-1" }, ({ key }) => key === "order-1");
  await check({ Text: "shop OSAKA" }, ({ value }) => value.includes("Shop Osaka"));
  await check({ Filter: 'headers.type ~ "refund"' }, ({ headers }) => headers[0].value === "order.refunded");
  await check({ Key: "order-0" }, () => false);
  await status(page, /Finished: no records match/);
  const offsets = { Partition: "1", Range: "Between offsets", "From offset": "5", "Before offset": "8" };
  await check(offsets, ({ partition, offset }) => partition === 1 && offset >= 5 && offset < 8);
});

test("the newest matches come first, and older ones follow", laptop, async ({ page, cluster }) => {
  await cluster.create("history");
  await cluster.klamm(["produce", "history"], Array.from({ length: 1200 }, (_, n) => `event ${n}\n`).join(""));
  const newest = (first) => Array.from({ length: 500 }, (_, n) => [`event ${first - n}`]);
  await openConsole(page, cluster, "/topics/history?text=event");
  await becomes(() => records(page, "Value"), newest(1199));
  await button(page, "Continue").click();
  await becomes(() => records(page, "Value"), newest(699));
});

test("the live view adds matching records, and its connection ends with it", laptop, async ({ page, cluster }) => {
  await cluster.create("alarms");
  await cluster.produce("alarms", [{ value: "fire in the past" }]);
  const valve = await Valve.before(cluster.url);
  await openConsole(page, valve, "/topics/alarms");
  await field(page, "Text").fill("fire");
  await button(page, "Live").click();
  await status(page, /Live/);
  await becomes(() => records(page, "Value"), [["fire in the past"]]);
  await cluster.produce("alarms", [{ value: "all is well" }, { value: "fire in hall 2" }]);
  await becomes(() => records(page, "Value"), [["fire in hall 2"], ["fire in the past"]]);
  assert.equal(valve.searches, 1);
  await link(page, "Partitions").click();
  await becomes(() => valve.searches, 0);
});

test("an export equals the output of klamm consume", laptop, async ({ page, cluster }) => {
  await cluster.create("exported", { partitions: 3 });
  const unusual = [{ key: "tombstone", value: null }, { key_base64: "/wA=", value_base64: "AAH/" }, { value: "a\nb" }];
  // More records than the page shows.
  await cluster.produce("exported", [...orders({ count: 700, start: yesterday(0), partitions: 3 }), ...unusual]);
  await openConsole(page, cluster, "/topics/exported");
  await search(page, { Range: "From the beginning" });
  await status(page, /Paused after 500 records/);
  const file = await download(page, button(page, "Export"));
  const printed = await cluster.klamm(["consume", "exported", "--exit-at-end", "--output", "json"]);
  assert.deepEqual(jsonLines(file.toString()).sort(byPosition), jsonLines(printed).sort(byPosition));
  assert.deepEqual(file.toString().split("\n").sort(), printed.split("\n").sort());
});

test("a record is copied, edited and sent again", laptop, async ({ page, cluster }) => {
  await cluster.create("resent", { partitions: 2 });
  const headers = [{ key: "type", value: "order.paid" }, { key: "trace", value_base64: "AP8=" }];
  await cluster.produce("resent", [{ partition: 1, key: "order-1", value: '{"total": 1.50}', headers }]);
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await openConsole(page, cluster, "/topics/resent");
  const panel = await openRecord(page, { partition: 1, offset: 0 });
  await button(panel, "Copy value").click();
  await becomes(() => page.evaluate(() => navigator.clipboard.readText()), '{"total": 1.50}');

  await button(panel, "Edit and resend").click();
  assert.equal(await field(page, "Value").inputValue(), '{"total": 1.50}');
  await submit(page, "Edit and resend", { Value: '{"total": 2.50}' }, "Produce");
  await status(page, /Produced offset 1 of partition 1/);
  const [original, copy] = await cluster.consume("resent");
  assert.deepEqual(copy, { ...original, offset: 1, timestamp: copy.timestamp, value: '{"total": 2.50}' });
});

test("line breaks and backslashes survive the editing of a record", laptop, async ({ page, cluster }) => {
  await cluster.create("multiline");
  const headers = [{ key: "a\nb", value: "c\r\n" }];
  const sent = { key: "C:\\new\nline", value: "one\r\ntwo\\r\u001b", headers };
  await cluster.produce("multiline", [sent]);
  await openConsole(page, cluster, "/topics/multiline");
  await button(await openRecord(page, { partition: 0, offset: 0 }), "Edit and resend").click();
  for (const label of ["Key", "Value", "Header 1 name", "Header 1 value"]) {
    const input = field(page.getByRole("dialog", { name: "Edit and resend" }), label);
    await input.fill(`${await input.inputValue()}!`);
  }
  await submit(page, "Edit and resend", {}, "Produce");
  const { key, value, headers: copied } = (await cluster.consume("multiline"))[1];
  assert.deepEqual([key, value, copied], [`${sent.key}!`, `${sent.value}!`, [{ key: "a\nb!", value: "c\r\n!" }]]);
});

test("an Avro value is decoded and searched, and an unknown schema is named", connected, async ({ page, cluster }) => {
  await cluster.create("payments");
  const payments = [1, 2, 3].map((order) => ({ order, method: "card", cents: order * 1999 }));
  const values = [...payments.map((payment) => avroPayment(payment)), avroPayment(payments[0], 99)];
  await cluster.produce("payments", values.map((value) => ({ value_base64: value.toString("base64") })));

  await openConsole(page, cluster, "/topics/payments");
  const unknown = await openRecord(page, { partition: 0, offset: 3 });
  await shows(unknown, /not decoded: .*\b99\b/);
  await shows(block(unknown, "Value"), /00 00 00 00 63/);
  await button(unknown, "Close").click();

  await search(page, { Filter: "value.cents == 7" });
  await status(page, /no match among the records that could be decoded.*1 record could not be decoded/s);
  await search(page, { Filter: "value.cents == 3998" });
  await status(page, /Finished: 1 record found/);
  const panel = await openRecord(page, { partition: 0, offset: 1 });
  assert.deepEqual(JSON.parse(await block(panel, "Value").innerText()), payments[1]);
  assert.deepEqual([await fact(panel, "Format"), await fact(panel, "Schema")], ["avro", `${PAYMENT_SCHEMA_ID}`]);
  const printed = await cluster.klamm(["search", "payments", "--filter", "value.cents == 3998", "--decode"]);
  assert.deepEqual(jsonLines(printed), [payments[1]]);
});

test("an invalid filter shows where the error is", laptop, async ({ page, cluster }) => {
  await cluster.create("filtered");
  await cluster.produce("filtered", [{ key: "🎉", value: '{"total": 7}' }]);
  await openConsole(page, cluster, "/topics/filtered");
  // The emoji is one character, two UTF-16 units and four bytes.
  const filter = 'key == "🎉" && valeu.total > 5';
  await search(page, { Filter: filter });
  const alert = page.getByRole("search").getByRole("alert");
  await shows(alert, /At character 15: \w+/);
  assert.equal(await alert.locator("mark").innerText(), "valeu");
  assert.equal(await field(page, "Filter").getAttribute("aria-invalid"), "true");
  assert.equal(await field(page, "Filter").inputValue(), filter);

  await search(page, { Filter: filter.replace("valeu", "value") });
  await status(page, /Finished: 1 record found/);
  assert.equal(await alert.count(), 0);
});
