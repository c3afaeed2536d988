// Each page and the main dialogs, in both themes, on a desktop and on a phone: axe-core finds nothing, and nothing
// scrolls sideways, also at a zoom of 200 %. Pages also look as in `screenshots/`.
//
// A test visits several views in one tab, because a new tab and loading axe-core cost more than the checks.

import assert from "node:assert/strict";
import { overflows, violations } from "../bed/accessibility.js";
import { ADMIN } from "../bed/cluster.js";
import { dialog, fill, heading, openConsole, table } from "../bed/console.js";
import { options } from "../bed/options.js";
import { compare } from "../bed/pictures.js";
import { group } from "../bed/suite.js";
import { DESKTOP, PHONE, ZOOMED } from "../bed/visitor.js";
import { becomes } from "../bed/wait.js";
import { own } from "../worlds/empty.js";
import { showcase } from "../worlds/showcase.js";
import { hidePort, holdStill } from "../worlds/steady.js";
import { DIALOGS, PAGES } from "../worlds/views.js";

const test = group("appearance");

/** Two runs of axe-core cover both themes and both widths. */
const VARIANTS = [
  { theme: "light", device: "desktop", viewport: DESKTOP, runsAxe: true },
  { theme: "dark", device: "desktop", viewport: DESKTOP, runsAxe: false },
  { theme: "dark", device: "phone", viewport: PHONE, runsAxe: true },
  { theme: "light", device: "phone", viewport: PHONE, runsAxe: false },
];

test("all pages are accessible, and look as before", showcase, (given) => tour(given, PAGES, { hasPictures: true }));
test("the main dialogs are accessible", showcase, (given) => tour(given, DIALOGS, { hasPictures: false }));

test("the sign-in dialog is accessible, and looks as before", showcase, async ({ page, cluster }) => {
  await openConsole(page, cluster, "/");
  await dialog(page, "Sign in").waitFor();
  await page.locator("header").getByText("Sign in").waitFor();
  assertNone(await examine(page, "sign-in", { hasPictures: true }));
});

test("the page of an empty broker is accessible, and looks as before", own(1), (given) => {
  const reach = async (page) => {
    await heading(page, "No topics yet").waitFor();
    await page.getByText("Nothing needs attention.").waitFor();
  };
  const view = { name: "first-visit", address: "/", reach };
  return tour(given, [view], { hasPictures: true });
});

test("a chosen theme overrides the system's, also after a reload", showcase, async ({ page, cluster }) => {
  const textColour = () => page.evaluate(() => getComputedStyle(document.body).color);
  await openConsole(page, cluster, "/topics", ADMIN);
  await table(page, "Topics").waitFor();
  const light = await textColour();
  await page.emulateMedia({ colorScheme: "dark" });
  assert.notEqual(await textColour(), light);
  await fill(page, { Theme: "Light" });
  await page.reload();
  await becomes(textColour, light);
});

async function tour({ page, cluster }, views, { hasPictures }) {
  await holdStill(page);
  await openConsole(page, cluster, "/nowhere", ADMIN);
  await page.getByRole("contentinfo").getByText("Klamm").waitFor();
  const findings = [];
  for (const { name, address, reach } of views) {
    // The page in between ensures that nothing is left of the last view.
    await heading(page, "No such page").waitFor();
    await page.setViewportSize(DESKTOP);
    await openConsole(page, cluster, address);
    await reach(page);
    findings.push(...(await examine(page, name, { hasPictures })));
    await openConsole(page, cluster, "/nowhere");
  }
  assertNone(findings);
}

/** Returns what is wrong with the page in any variant. */
async function examine(page, name, { hasPictures }) {
  await hidePort(page);
  await page.mouse.move(0, 0);
  const findings = [];
  for (const { theme, device, viewport, runsAxe } of VARIANTS.filter(({ runsAxe }) => runsAxe || hasPictures)) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme: theme });
    const variant = `${name}-${theme}-${device}`;
    if (hasPictures) findings.push(...(await compare(page, variant, options)));
    const found = [...(await overflows(page)), ...(runsAxe ? await violations(page) : [])];
    findings.push(...found.map((finding) => `${variant}: ${finding}`));
  }
  await page.setViewportSize(ZOOMED);
  findings.push(...(await overflows(page)).map((finding) => `${name}, zoomed: ${finding}`));
  return findings;
}

function assertNone(findings) {
  assert(findings.length === 0, findings.join("\n"));
}
