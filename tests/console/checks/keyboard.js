// A whole task without a mouse.

import assert from "node:assert/strict";
import { block, button, dialog, field, heading, link, openConsole, shows, status } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { eventually } from "../bed/wait.js";
import { laptop } from "../worlds/empty.js";
import { orders, yesterday } from "../worlds/orders.js";

const test = group("keyboard");

const TABS_MAX = 60;

test("a record is found, opened and resent, and the focus is always visible", laptop, async ({ page, cluster }) => {
  await cluster.create("typed");
  await cluster.produce("typed", orders({ count: 20, start: yesterday(12) }));
  const { keyboard } = page;
  const press = async (target) => {
    await tabTo(page, target);
    await keyboard.press("Enter");
  };

  await openConsole(page, cluster, "/topics");
  await press(link(page, "Skip to content"));
  await getsFocus(heading(page, "Topics"));
  await press(link(page, "typed"));
  await getsFocus(heading(page, "typed"));
  await tabTo(page, field(page, "Key"));
  await keyboard.type("order-12\n");
  await status(page, /Finished: 1 record found/);

  const opener = button(page, "Open offset 11 of partition 0");
  await press(opener);
  await tabTo(page, block(page, "Value"));
  await shows(block(page, "Value"), /"id": 12/);
  await keyboard.press("Escape");
  await getsFocus(opener);

  await keyboard.press("Enter");
  await press(button(page, "Edit and resend"));
  await getsFocus(field(dialog(page, "Edit and resend"), "Key"));
  await keyboard.press("End");
  await keyboard.type("-again");
  await press(button(page, "Produce"));
  await getsFocus(button(page, "Edit and resend"));
  assert.equal((await cluster.consume("typed")).at(-1).key, "order-12-again");
});

/** Presses Tab until the target has the focus. Each element on the way has to show that it has the focus. */
async function tabTo(page, target) {
  await target.waitFor();
  for (let tabs = 0; !(await hasFocus(target)); tabs++) {
    assert(tabs < TABS_MAX, `Tab does not reach ${target}`);
    await page.keyboard.press("Tab");
    const unmarked = await page.evaluate(() => {
      const element = document.activeElement;
      return element !== document.body && getComputedStyle(element).outlineStyle === "none" && element.outerHTML;
    });
    assert(!unmarked, `the focus is invisible on ${unmarked}`);
  }
}

function getsFocus(target) {
  return eventually(async () => assert(await hasFocus(target), `${target} does not have the focus`));
}

function hasFocus(target) {
  return target.evaluate((element) => element === document.activeElement);
}
