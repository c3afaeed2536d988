// The pages of the schema registry: subjects, versions and their differences.

import assert from "node:assert/strict";
import { overflows } from "../bed/accessibility.js";
import { Cluster } from "../bed/cluster.js";
import { block, button, fact, fill, goTo, heading, link, openConsole, rows, shows, status } from "../bed/console.js";
import { OPERATOR, nginxFromManual } from "../bed/nginx.js";
import { group } from "../bed/suite.js";
import { PHONE } from "../bed/visitor.js";
import { becomes } from "../bed/wait.js";
import { laptop, own, secured } from "../worlds/empty.js";
import { PAYMENTS, PROTOBUF, manySchemas, record } from "../worlds/schemas.js";

const test = group("schemas");

const STRING = '"string"';

test("a new subject appears, and subjects are filtered by name and context", own(1), async ({ page, cluster }) => {
  await openConsole(page, cluster, "/");
  await goTo(page, "Schemas");
  await heading(page, "No schemas yet").waitFor();
  for (const subject of ["orders-value", ":.staging:orders-value", "menus-key"]) await cluster.register(subject, STRING);
  await becomes(() => subjects(page), ["menus-key default", "orders-value default", "orders-value .staging"]);
  assert.match(await runShownCommand(page, cluster), /menus-key/);
  await fill(page, { "Filter subjects": "DERS" });
  await becomes(() => subjects(page), ["orders-value default", "orders-value .staging"]);
  await fill(page, { Context: ".staging" });
  await page.reload();
  await becomes(() => subjects(page), ["orders-value .staging"]);
  await link(page, "orders-value").click();
  await becomes(() => fact(page, "Context"), ".staging");
});

test("a topic leads to its subjects, and not to those of a longer name", laptop, async ({ page, cluster }) => {
  await cluster.create("trips");
  await cluster.register("trips-eu-value", STRING);
  await openConsole(page, cluster, "/topics/trips");
  await link(page.getByRole("navigation", { name: "Topic" }), "Schemas").click();
  await heading(page, "No subject is named after this topic").waitFor();
  for (const subject of ["trips-key", "trips-com.shop.Trip", ":.eu:trips-value"]) await cluster.register(subject, STRING);
  const expected = ["trips-com.shop.Trip default", "trips-key default", "trips-value .eu"];
  await becomes(async () => (await subjects(page)).sort(), expected);
  await link(page, "trips-key").click();
  await becomes(() => block(page, "Schema").innerText(), STRING);
  assert.match(await runShownCommand(page, cluster), /"string"/);
});

test("any two versions are compared, with reasons and warnings", laptop, async ({ page, cluster }) => {
  for (const schema of PAYMENTS) await cluster.register("payments-value", schema);
  await cluster.register("payments-value", PAYMENTS[1].replace(',"default":"EUR"', ""));
  await openConsole(page, cluster, "/schemas/payments-value");
  await link(page, "Changes from version 1").click();
  await status(page, /BACKWARD, version 2 is compatible with version 1.*other values.*paid_at/s);
  assert.deepEqual(await changes(page), [
    '- {"name": "paid_at", "type": {"type": "long", "logicalType": "timestamp-millis"}}',
    '+ {"name": "paid_at", "type": {"type": "long", "logicalType": "timestamp-micros"}},',
    '+ {"name": "currency", "type": "string", "default": "EUR"}',
  ]);
  assert.match(await runShownCommand(page, cluster), /^\+.*currency/m);
  await shows(block(page, "Changes"), /^4 unchanged lines/);
  await page.getByLabel("Show all lines").check();
  assert.match(await block(page, "Changes").innerText(), /"name": "Payment"/);

  await fill(page, { Version: "3" });
  await status(page, /version 3 is not compatible with version 1.*Payment\/currency: .*no default/s);
  await cluster.registry("PUT", "/config/payments-value", { compatibility: "NONE" });
  await cluster.registry("PUT", "/mode/payments-value", { mode: "READONLY" });
  await status(page, /not checked, because the level is NONE/);
  await becomes(async () => [await fact(page, "Compatibility level"), await fact(page, "Mode")], ["NONE", "READONLY"]);
});

test("metadata is compared, and can exempt versions from the check", laptop, async ({ page, cluster }) => {
  await cluster.registry("PUT", "/config/fares", { compatibilityGroup: "major" });
  const contract = (major) => ({ metadata: { properties: { major, owner: "billing", team: "east", tier: "gold" } } });
  await cluster.register("fares", STRING, contract("1"));
  await cluster.register("fares", '"int"', contract("2"));
  await openConsole(page, cluster, "/schemas/fares");
  await shows(block(page, "Metadata and rules"), /"owner": "billing"/);
  await link(page, "Changes from version 1").click();
  await status(page, /not checked, because the versions are in different compatibility groups/);
  assert.deepEqual(await changes(page), ['- "string"', '+ "int"', '- "major": "1",', '+ "major": "2",']);
});

test("versions are listed in pages, also deleted ones", laptop, async ({ page, cluster }) => {
  const ids = [];
  for (let length = 1; length <= 7; length++) ids.push(await cluster.register("meters", wide(length)));
  await cluster.register("meters-old", STRING);
  await cluster.registry("DELETE", "/subjects/meters/versions/7");
  await cluster.registry("DELETE", "/subjects/meters-old");
  await openConsole(page, cluster, "/schemas/meters");
  const versions = () => rows(page, "Versions", "Version", "Id", "Type");
  const row = (number) => [`Version ${number}${number === 7 ? " deleted" : ""}`, `${ids[number - 1]}`, "Avro"];
  await becomes(versions, [7, 6, 5, 4, 3].map(row));
  await heading(page, "Version 6").waitFor();
  await button(page, "Older").click();
  await becomes(versions, [2, 1].map(row));
  await fill(page, { "Compare with": "7" });
  await status(page, /not checked, because version 7 is deleted/);
  assert.deepEqual(await changes(page), ['- {"name": "field6", "type": "int", "default": 0}']);

  await goTo(page, "Schemas");
  await page.getByLabel("Only deleted subjects").check();
  await link(page, "meters-old").click();
  await becomes(() => block(page, "Schema").innerText(), STRING);
  for (const address of ["/schemas/nothing", "/schemas/meters?version=99", "/schemas/meters?from=98"]) {
    await openConsole(page, cluster, address);
    await shows(page.getByRole("alert"), new RegExp(address.match(/\w+$/)[0]));
  }
});

test("a reference leads to its version in the same context, also behind nginx", trusting, async ({ page, cluster }) => {
  const till = 'syntax = "proto3"; import "shop/money.proto"; message Till { Money sum = 1; }';
  for (const [index, fields] of ["int64 cents = 1;", "int64 cents = 1; string unit = 2;"].entries()) {
    await cluster.register(":.eu:shop/money.proto", `syntax = "proto3"; message Money { ${fields} }`, PROTOBUF);
    const references = [{ name: "shop/money.proto", subject: "shop/money.proto", version: index + 1 }];
    await cluster.register(":.eu:tills-value", till, { ...PROTOBUF, references });
  }
  await page.context().setHTTPCredentials(OPERATOR);
  await openConsole(page, { url: await nginxFromManual(cluster) }, "/schemas/:.eu:tills-value?from=1");
  const reference = (version) => `reference shop/money.proto: version ${version} of shop/money.proto`;
  await becomes(() => changes(page), [`- ${reference(1)}`, `+ ${reference(2)}`]);
  await link(page, "Version 1").click();
  await link(page, "shop/money.proto").click();
  await heading(page, ":.eu:shop/money.proto").waitFor();
  await shows(block(page, "Schema"), /int64 cents = 1;\s+}/);
  await link(page, "Changes from version 1").click();
  await status(page, /is compatible/);
  assert.deepEqual(await changes(page), ["+ string unit = 2;"]);
});

test("names and schemas are shown as they were written", laptop, async ({ page, cluster }) => {
  const markup = "<img class='injected' src='x' onerror='alert(1)'>";
  for (const subject of [markup, "a/../b%2Fc?d#e", "100% a+b:c&$'", "..", "-", "طلب 🎉"]) {
    const schema = (maximum) => `{"title":"${subject}","properties":{"${markup}":{"maximum":${maximum}}}}`;
    // Without the context, `fetch` would take `..` for a folder.
    for (const maximum of ["1", "9007199254740993"]) {
      await cluster.register(`:.:${subject}`, schema(maximum), { schemaType: "JSON" });
    }
    await openConsole(page, cluster, "/schemas");
    await link(page, subject).click();
    await heading(page, subject).waitFor();
    assert.equal(JSON.parse(await block(page, "Schema").innerText()).title, subject);
    await becomes(() => rows(page, "Versions", "Type"), [["JSON Schema"], ["JSON Schema"]]);
    await fill(page, { Version: "1", "Compare with": "2" });
    await status(page, /not compatible.*<img class/s);
    const expected = [`- "${markup}": {"maximum": 9007199254740993}`, `+ "${markup}": {"maximum": 1}`];
    assert.deepEqual(await changes(page), expected);
    assert.equal(await page.locator(".injected").count(), 0, "markup has become an element");
  }
});

test("a change is found among 10,000 fields", laptop, async ({ page, cluster }) => {
  const subject = "w".repeat(900);
  const schemas = [wide(1), wide(10_000), wide(10_000).replace("field7000", "renamed")];
  for (const schema of schemas) await cluster.register(subject, schema);
  await page.setViewportSize(PHONE);
  await openConsole(page, cluster, `/schemas/${subject}`);
  await button(page, "Show more").click();
  await page.getByText("2,000 of 10,006 lines").waitFor();
  await fill(page, { "Compare with": "2" });
  await shows(block(page, "Changes"), /^7,001 unchanged lines.*field7000.*renamed.*2,998 unchanged lines$/s);
  assert.deepEqual(await overflows(page), []);
  await fill(page, { "Compare with": "1" });
  await page.getByText("More than 2,000 lines differ").waitFor();
});

test("a consumer sees and compares only the subjects of its topics", secured, async ({ page, cluster }) => {
  const login = { user: "auditor", password: "the password of auditor" };
  await cluster.klamm(["user", "set", login.user], login.password);
  await cluster.klamm(["acl", "add", "--user", login.user, "--topic", "refunds", "--group", "audit", "--consumer"]);
  for (const schema of PAYMENTS) await cluster.register("refunds-value", schema);
  await cluster.register("salaries-value", STRING);
  await openConsole(page, cluster, "/schemas", login);
  await becomes(() => subjects(page), ["refunds-value default"]);
  await link(page, "refunds-value").click();
  await link(page, "Changes from version 1").click();
  await status(page, /is compatible/);
  await openConsole(page, cluster, "/schemas/salaries-value");
  await shows(page.getByRole("alert"), /describe/i);
});

test("a mirrored registry says why it is read-only, and what it has skipped", own(1), async ({ page, cluster }) => {
  const source = await Cluster.start();
  cluster.beforeStop(() => source.stop());
  await source.register("orders-value", STRING);
  await source.produce("_schemas", [{ key: "not JSON", value: "neither" }]);
  await cluster.klamm(["mirror", "create", "old", "--from", source.brokers[0].kafka, "--topics", "_schemas"]);
  await openConsole(page, cluster, "/schemas");
  await status(page, /read-only.*mirror.*skipped 1 unreadable record in the topic _schemas/s);
  await link(page, "orders-value").waitFor();
});

test("one of 100,000 subjects is found without loading them again", manySchemas, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/schemas");
  await page.getByText("200 of 100,000 rows").waitFor();
  await page.route(({ pathname }) => pathname.endsWith("/subjects"), (route) => route.abort());
  await page.getByLabel("Filter subjects").pressSequentially("98765");
  await becomes(() => subjects(page), ["sensor98765-value default"]);
  await link(page, "sensor98765-value").click();
  await becomes(() => rows(page, "Versions", "Id"), [["98766"]]);
});

function trusting() {
  return Cluster.start({ settings: { "klamm.http.trusted.proxies": "127.0.0.1" } });
}

function wide(length) {
  return record("Wide", Array.from({ length }, (_, index) => ({ name: `field${index}`, type: "int", default: 0 })));
}

async function subjects(page) {
  return (await rows(page, "Subjects", "Subject", "Context")).map((cells) => cells.join(" "));
}

/** Returns the added and removed lines, each with its sign. */
function changes(page) {
  return block(page, "Changes").locator("ins, del").evaluateAll((lines) => {
    return lines.map((line) => `${line.localName === "ins" ? "+" : "-"} ${line.textContent.trim()}`);
  });
}

async function runShownCommand(page, cluster) {
  return cluster.klamm((await page.locator(".command code").innerText()).split(" ").slice(1));
}
