// The pages and the main dialogs of the console, as they are reached in the showcase.

import { block, button, dialog, fill, heading, link, openRecord, status, table } from "../bed/console.js";

/**
 * @typedef {object} View
 * @property {string} name
 * @property {string} address
 * @property {(page: import("playwright-core").Page) => Promise<unknown>} reach Ends when everything is shown.
 */

const hasTables = (...captions) => (page) => Promise.all(captions.map((caption) => table(page, caption).waitFor()));

/** @type {View[]} */
export const PAGES = [
  {
    name: "overview",
    address: "/",
    reach: async (page) => {
      await hasTables("Busiest topics", "Groups with the longest lag")(page);
      for (const label of ["Brokers ready", "Archived topics"]) await page.getByText(label).waitFor();
    },
  },
  { name: "topics", address: "/topics", reach: hasTables("Topics") },
  { name: "messages", address: "/topics/orders?last=15m", reach: (page) => status(page, /21 records found/) },
  {
    name: "record",
    address: `/topics/orders?filter=${encodeURIComponent('value.total > 200 && value.customer.country == "JP"')}`,
    reach: async (page) => {
      await status(page, /Finished: \d+ records found/);
      await button(page, /^Open offset/).nth(3).click();
      await block(page, "Value").waitFor();
    },
  },
  { name: "partitions", address: "/topics/payments/partitions", reach: hasTables("Partitions") },
  { name: "settings", address: "/topics/orders/settings", reach: hasTables("Settings") },
  { name: "consumers", address: "/topics/orders/consumers", reach: hasTables("Consumer groups") },
  { name: "schemas", address: "/schemas", reach: (page) => link(page, "customers").waitFor() },
  {
    name: "subject",
    address: "/schemas/payments-value?version=2&from=1",
    reach: async (page) => {
      await table(page, "Versions").waitFor();
      await page.getByText("READWRITE").waitFor();
      await status(page, /is compatible/);
    },
  },
  { name: "groups", address: "/groups", reach: hasTables("Consumer groups", "Open transactions") },
  { name: "group", address: "/groups/billing", reach: hasTables("Partitions", "Members") },
  { name: "brokers", address: "/brokers", reach: hasTables("Brokers") },
  { name: "latency", address: "/latency", reach: (page) => heading(page, /^Fsync/).waitFor() },
  { name: "cost", address: "/cost", reach: hasTables("Traffic") },
  { name: "devices", address: "/devices", reach: hasTables("Ports") },
  { name: "push", address: "/push", reach: hasTables("Subscriptions") },
  { name: "mirrors", address: "/mirrors", reach: (page) => heading(page, "No mirrors").waitFor() },
  { name: "replays", address: "/replays", reach: (page) => link(page, "orders.again").waitFor() },
  { name: "archive", address: "/archive", reach: hasTables("Archived topics") },
  { name: "permissions", address: "/permissions", reach: hasTables("ACLs", "Users") },
];

/** A dialog that a button opens. `more` then brings it into its fullest state. */
function opened(address, name, more = async (_form) => {}) {
  const reach = async (page) => {
    await button(page, name).click();
    await page.getByRole("dialog").waitFor();
    await more(page.getByRole("dialog"));
  };
  return { name, address, reach };
}

/** @type {View[]} */
export const DIALOGS = [
  opened("/topics", "Create topic"),
  opened("/topics/orders/partitions", "Delete topic"),
  opened("/groups/fraud-check", "Reset offsets", async (form) => {
    await button(form, "Preview").click();
    await table(form, "Preview").waitFor();
  }),
  opened("/brokers", "Drain broker 2", (form) => fill(form, { Extent: "leaves" })),
  opened("/push", "Create subscription"),
  opened("/replays", "Create replay"),
  opened("/archive", "Show DDL of orders", (form) => block(form, "DDL").waitFor()),
  opened("/permissions", "Add ACL"),
  {
    name: "Edit and resend",
    address: "/topics/orders?key=order-4711",
    reach: async (page) => {
      await button(await openRecord(page, { partition: 0, offset: 237 }), "Edit and resend").click();
      await dialog(page, "Edit and resend").waitFor();
    },
  },
  { name: "Version", address: "/schemas/payments-value", reach: (page) => block(page, "Schema").waitFor() },
  {
    name: "Filter help",
    address: "/topics/orders?filter=value.total+>+>&from=2025-03-12T02:00:00Z",
    reach: async (page) => {
      await page.getByRole("alert").waitFor();
      await button(page, "Filter help").click();
    },
  },
];
