// Uses the console as a person does: by the roles and names that a screen reader announces.

import assert from "node:assert/strict";
import fs from "node:fs/promises";
import { becomes, eventually } from "./wait.js";

/**
 * @typedef {import("playwright-core").Page} Page
 * @typedef {import("playwright-core").Locator} Locator
 * @typedef {Page | Locator} Scope
 * @typedef {string | RegExp} Name
 */

/** @param {Parameters<Page["getByRole"]>[0]} role */
const byRole = (role) => (/** @type {Scope} */ scope, /** @type {Name} */ name) => {
  return scope.getByRole(role, { name, exact: true });
};
export const button = byRole("button");
export const link = byRole("link");
export const heading = byRole("heading");
export const dialog = byRole("dialog");
export const table = byRole("table");
/** A block of preformatted text, such as a record's value. */
export const block = byRole("group");

/** @param {Scope} scope */
export function field(scope, label) {
  const roles = /** @type {const} */ (["textbox", "combobox", "spinbutton", "searchbox"]);
  const controls = roles.map((role) => byRole(role)(scope, label));
  return controls.reduce((one, other) => one.or(other));
}

/** Opens the page at `#address`. With credentials, it signs in before, without the dialog. */
export async function openConsole(page, { url, isSecured = false }, address, credentials = undefined) {
  if (isSecured && credentials) {
    const headers = { "Klamm-Console": "1" };
    const response = await page.request.post(`${url}/v1/session`, { data: credentials, headers });
    assert(response.ok(), `${credentials.user} cannot sign in: ${await response.text()}`);
  }
  await page.goto(`${url}/#${address}`);
}

/** Goes to a page of the main navigation. */
export function goTo(page, section) {
  return link(page.getByRole("navigation", { name: "Main" }), section).click();
}

/** Fills in fields by their labels. In lists, it selects the option with the given label. */
export async function fill(scope, values) {
  for (const [label, value] of Object.entries(values)) {
    const control = field(scope, label);
    if (await control.evaluate((element) => element.localName === "select")) await control.selectOption(value);
    else await control.fill(value);
  }
}

/** Fills in an open dialog, presses its button, and waits until it has closed. */
export async function submit(page, title, values = {}, action = title) {
  const form = dialog(page, title);
  await fill(form, values);
  await button(form, action).click();
  await becomes(async () => ((await form.count()) ? form.getByRole("alert").allInnerTexts() : "closed"), "closed");
}

export function signIn(page, { user, password }) {
  return submit(page, "Sign in", { User: user, Password: password });
}

/** Fills in the search form of a topic, and starts the search. */
export async function search(page, values) {
  await fill(page.getByRole("search"), values);
  await button(page, "Search").click();
}

/** Waits until an announced message matches. */
export function status(page, pattern) {
  return eventually(async () => assert.match((await page.getByRole("status").allInnerTexts()).join("\n"), pattern));
}

/** Waits until the text of an element matches. */
export function shows(locator, pattern) {
  return eventually(async () => assert.match(await locator.innerText(), pattern));
}

/** Returns the rows of a table, each as the texts of the named columns. A table that is not there has no rows. */
export function rows(scope, caption, ...columns) {
  return table(scope, caption).evaluateAll((tables, columns) => {
    const texts = (row) => [...row.cells].map((cell) => cell.textContent.replace(/\s+/g, " ").trim());
    const [names, ...body] = tables.flatMap((one) => [.../** @type {HTMLTableElement} */ (one).rows]).map(texts);
    return body.map((cells) => columns.map((column) => cells[names.indexOf(column)] ?? null));
  }, columns);
}

/** Returns the named columns of the records that a search shows. */
export function records(page, ...columns) {
  return rows(page, /^Records, /, ...columns);
}

/** Returns a figure at the top of a page or a dialog. */
export function fact(scope, label) {
  return scope.locator(`dt:text-is(${JSON.stringify(label)}) + dd`).innerText();
}

/** Opens a record in the list, and returns its panel. */
export async function openRecord(page, { partition, offset }) {
  await button(page, `Open offset ${offset} of partition ${partition}`).click();
  const panel = dialog(page, `Offset ${offset} of partition ${partition}`);
  await panel.locator("[aria-busy=false]").waitFor();
  return panel;
}

/** Presses a button that saves a file, and returns the file's bytes. */
export async function download(page, trigger) {
  const [file] = await Promise.all([page.waitForEvent("download"), trigger.click()]);
  return fs.readFile(await file.path());
}

/** A time as it is typed into a field. Browsers in the tests are in UTC. */
export function typedTime(time) {
  return new Date(time).toISOString().slice(0, 16);
}
