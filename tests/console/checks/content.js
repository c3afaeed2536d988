// Names and values are only ever text: markup, emoji, right-to-left text, and a value of 10 MB.

import assert from "node:assert/strict";
import { ADMIN } from "../bed/cluster.js";
import { overflows } from "../bed/accessibility.js";
import { block, button, download, goTo, heading, link, openConsole, openRecord, records } from "../bed/console.js";
import { rows, search, shows, status, submit } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { PHONE } from "../bed/visitor.js";
import { becomes } from "../bed/wait.js";
import { laptop, secured } from "../worlds/empty.js";

const test = group("content");

/** An element that gets into a page has the class `injected`. A script that runs opens a dialog, which fails a test. */
const MARKUP = [
  '<img class="injected" src="x" onerror="alert(1)">',
  '</td></table><script class="injected">alert(2)</script>',
  '"><a class="injected" href="javascript:alert(3)">&amp; ${1} %41 ?#/</a>',
];
const TEXTS = [...MARKUP, "👩‍👩‍👧 🇳🇬 🎉", "طلب رقم ٤٧١١", "הזמנה 4711"];

test("keys, values and headers are shown as they were written", laptop, async ({ page, cluster }) => {
  await cluster.create("strange");
  const plain = TEXTS.map((text) => ({ key: text, value: text, headers: [{ key: text, value: text }] }));
  const json = JSON.stringify(Object.fromEntries(TEXTS.map((text) => [text, text])));
  await cluster.produce("strange", [...plain, { value: json }, { key: "invoice\u202efdp.exe", value: "a\u0000b" }]);
  await openConsole(page, cluster, "/topics/strange?from=beginning");
  await status(page, /Finished/);
  const listed = await records(page, "Key", "Value");
  assert.deepEqual(listed.slice(0, TEXTS.length), TEXTS.map((text) => [text, text]));
  assert.deepEqual(listed.at(-1), ["invoice\\u202efdp.exe", "a\\0b"], "control characters are visible");

  await openRecord(page, { partition: 0, offset: 0 });
  const panel = page.getByRole("dialog");
  for (const text of TEXTS) {
    await becomes(() => rows(panel, "Headers", "Name", "Value"), [[text, text]]);
    assert.deepEqual([await block(panel, "Key").innerText(), await block(panel, "Value").innerText()], [text, text]);
    await assertNoInjection(page);
    await button(panel, "Next").click();
  }
  await becomes(async () => JSON.parse(await block(panel, "Value").innerText()), JSON.parse(json));
  await assertNoInjection(page);
  await button(panel, "Close").click();

  for (const text of TEXTS) {
    await search(page, { Key: text });
    await becomes(() => records(page, "Key"), [[text]]);
  }
  await search(page, { Filter: MARKUP[0] });
  await shows(page.getByRole("alert"), /<img class/);
  await assertNoInjection(page);
});

test("groups, clients and users keep their names on every page", secured, async ({ page, cluster }) => {
  const name = TEXTS.slice(2).join(" ") + MARKUP[0];
  await cluster.create("named");
  await cluster.commit(name, "named", "end");
  const leave = await cluster.join(name, "named", name);
  await cluster.klamm(["acl", "add", "--user", name, "--group", name, "--allow", "read"]);

  await openConsole(page, cluster, "/groups", ADMIN);
  await link(page, name).click();
  await heading(page, name).waitFor();
  await becomes(() => rows(page, "Members", "Client"), [[name]]);
  await assertNoInjection(page);
  await page.setViewportSize(PHONE);
  assert.deepEqual(await overflows(page), []);
  await leave();
  await page.reload();
  await button(page, "Delete group").click();
  await submit(page, "Delete group", { "Type the name to confirm": name });
  await assertNoInjection(page);
  assert(!(await cluster.json("group", "list")).some((one) => one.group === name));

  await goTo(page, "Permissions");
  await button(page, "Add user").click();
  await submit(page, "Add user", { User: name, "New password": name });
  await button(page, `Delete user ${name}`).waitFor();
  assert((await cluster.json("user", "list")).some(({ user }) => user === name));
  await becomes(async () => (await rows(page, "ACLs", "User", "Name")).find(([user]) => user === name), [name, name]);
  await assertNoInjection(page);
});

test("a value of 10 MB is cut in the page, and downloaded and resent exactly", laptop, async ({ page, cluster }) => {
  await cluster.create("large", { configs: { "max.message.bytes": 20_000_000 } });
  const line = (_, n) => `${n} ${TEXTS[n % TEXTS.length]}\r\n`;
  const text = Array.from({ length: 200_000 }, line).join("");
  const value = text.padEnd(text.length + 10_000_000 - Buffer.byteLength(text), ".");
  assert.equal(Buffer.byteLength(value), 10_000_000);
  await cluster.produce("large", [{ key: "report", value }], ["-X", "message.max.bytes=20000000"]);

  await openConsole(page, cluster, "/topics/large");
  await becomes(() => records(page, "Key", "Size"), [["report", "10 MB"]]);
  const panel = await openRecord(page, { partition: 0, offset: 0 });
  await shows(panel, /Only the beginning is shown/);
  await assertNoInjection(page);
  assert((await page.locator("body").textContent()).length < 200_000, "the page holds only a part of the value");
  assert((await download(page, button(panel, "Download value"))).equals(Buffer.from(value)), "the download differs");

  await button(panel, "Edit and resend").click();
  await submit(page, "Edit and resend", { Key: "report again" }, "Produce");
  const [, copy] = await cluster.consume("large");
  assert.equal(copy.key, "report again");
  assert(copy.value === value, "the copy differs");
});

test("a value that is a web page is saved, and not opened", laptop, async ({ page, cluster }) => {
  await cluster.create("pages");
  const value = `<!doctype html>${MARKUP.join("")}`;
  await cluster.produce("pages", [{ value }]);
  await openConsole(page, cluster, "/topics");
  const visit = { click: () => page.evaluate(() => location.assign("/v1/topics/pages/partitions/0/records/0/value")) };
  assert.equal((await download(page, visit)).toString(), value);
});

async function assertNoInjection(page) {
  assert.equal(await page.locator(".injected").count(), 0, "markup has become an element");
}
