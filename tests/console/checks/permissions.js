// Logins, users and ACLs.

import assert from "node:assert/strict";
import { ADMIN } from "../bed/cluster.js";
import { button, dialog, field, fill, goTo, link, openConsole, openRecord, rows, shows } from "../bed/console.js";
import { signIn, status, submit } from "../bed/console.js";
import { group } from "../bed/suite.js";
import { token } from "../bed/tokens.js";
import { becomes } from "../bed/wait.js";
import { secured } from "../worlds/empty.js";

const test = group("permissions");

test("nothing is shown before a login, or after signing out", secured, async ({ page, cluster }) => {
  await cluster.create("secret-plans");
  await openConsole(page, cluster, "/topics");
  const form = dialog(page, "Sign in");
  await fill(form, { User: ADMIN.user, Password: "wrong" });
  await button(form, "Sign in").click();
  await form.getByRole("alert").waitFor();
  assert.doesNotMatch(await page.content(), /secret-plans/);

  await signIn(page, ADMIN);
  await link(page, "secret-plans").waitFor();
  const [cookie, ...others] = await page.context().cookies();
  assert.deepEqual([cookie.httpOnly, cookie.sameSite, others], [true, "Strict", []]);

  await button(page, "Sign out").click();
  await form.waitFor();
  assert.doesNotMatch(await page.content(), /secret-plans/);
  const response = await fetch(`${cluster.url}/v1/topics`, { headers: { Cookie: `${cookie.name}=${cookie.value}` } });
  assert.equal(response.status, 401);
});

test("a token signs its user in, unless it has expired", secured, async ({ page, cluster }) => {
  await cluster.create("invoices");
  await cluster.klamm(["acl", "add", "--user", "billing", "--topic", "invoices", "--allow", "read"]);
  await openConsole(page, cluster, "/topics");
  const form = dialog(page, "Sign in");
  await form.getByRole("checkbox", { name: "Use a token" }).check();
  await fill(form, { Token: token("billing", -600) });
  await button(form, "Sign in").click();
  await form.getByRole("alert").waitFor();

  await submit(page, "Sign in", { Token: token("billing", 600) });
  await shows(page.getByRole("banner"), /Signed in as\s*billing/);
  await becomes(() => rows(page, "Topics", "Topic"), [["invoices"]]);
  const headers = { Authorization: `Bearer ${token("billing", 600)}` };
  assert.equal((await (await fetch(`${cluster.url}/v1/session`, { headers })).json()).user, "User:billing");
});

test("a user gets ACLs, and the page says what they allow", secured, async ({ page, cluster }) => {
  const acls = async (user) => {
    const listed = await cluster.json("acl", "list", "--user", user);
    return listed.map((acl) => Object.values({ ...acl, principal: "" }).join(" ")).sort();
  };
  const isListed = async () => (await cluster.json("user", "list")).some(({ user }) => user === "bob");
  const question = page.getByRole("form", { name: "Check a permission" });
  const check = async (operation, answer) => {
    await fill(question, { User: "bob", Operation: operation, Resource: "topic", Name: "parcels" });
    await button(question, "Check").click();
    await shows(question.getByRole("alert"), answer);
  };

  await openConsole(page, cluster, "/permissions", ADMIN);
  await button(page, "Add user").click();
  await submit(page, "Add user", { User: "bob", "New password": "the password of bob" });
  assert(await isListed());
  await check("read", /^Denied: \S/);

  await button(page, "Add ACL").click();
  await submit(page, "Add ACL", { User: "bob", Access: "consumer", Topic: "parcels", Group: "depot" });
  await cluster.klamm(["acl", "add", "--user", "twin", "--consumer", "--topic", "parcels", "--group", "depot"]);
  assert.deepEqual(await acls("bob"), await acls("twin"));
  await check("write", /^Denied: \S/);
  await check("read", /^Allowed: \S/);
  const [{ rule }] = await cluster.json("acl", "check", "--user", "bob", "--operation", "read", "--topic", "parcels");
  assert.equal(await question.getByRole("alert").innerText(), `Allowed: ${rule}`);

  await button(page, "Remove: allow bob to read topic parcels").click();
  await submit(page, "Remove ACL");
  await check("read", /^Denied: \S/);
  assert.equal((await acls("bob")).length, 2);
  await button(page, "Delete user bob").click();
  await submit(page, "Delete user", { "Type the name to confirm": "bob" });
  assert(!(await isListed()));
});

test("a reader sees only her topics, and cannot press what she may not do", secured, async ({ page, cluster }) => {
  const alice = { user: "alice", password: "the password of alice" };
  await Promise.all([
    cluster.create("salaries"),
    cluster.create("menus").then(() => cluster.produce("menus", [{ value: "soup" }])),
    cluster.klamm(["user", "set", alice.user], alice.password),
    cluster.klamm(["acl", "add", "--user", alice.user, "--topic", "menus", "--allow", "read"]),
  ]);
  const isDenied = async (scope, name) => assert(await button(scope, name).isDisabled(), `"${name}" is enabled`);

  await openConsole(page, cluster, "/topics", alice);
  await becomes(() => rows(page, "Topics", "Topic"), [["menus"]]);
  await link(page, "menus").click();
  await isDenied(page, "Produce record");
  await isDenied(page, "Delete topic");
  await button(page, "Delete topic").press("Enter");
  await shows(page.getByRole("alert"), /You need the permission delete/);
  const panel = await openRecord(page, { partition: 0, offset: 0 });
  await isDenied(panel, "Edit and resend");
  await button(panel, "Close").click();
  await goTo(page, "Replays");
  await isDenied(page, "Create replay");
  await goTo(page, "Permissions");
  await isDenied(page, "Add user");

  // The ACLs decide, not the buttons.
  const attempt = async (method, path) => {
    const response = await page.request.fetch(cluster.url + path, { method, headers: { "Klamm-Console": "1" } });
    return response.status();
  };
  assert.equal(await attempt("DELETE", "/v1/topics/menus"), 403);
  assert.equal(await attempt("GET", "/v1/topics/salaries/records"), 403);
});

test("an expired login asks again, and keeps what was typed", secured, async ({ page, cluster }) => {
  const setPassword = (password) => cluster.klamm(["user", "set", "carol"], password);
  await Promise.all([
    cluster.create("letters"),
    setPassword("first"),
    cluster.klamm(["acl", "add", "--user", "carol", "--topic", "letters", "--allow", "read,write"]),
  ]);
  await openConsole(page, cluster, "/topics/letters", { user: "carol", password: "first" });
  await field(page, "Filter").fill("value.unfinished ==");
  await button(page, "Produce record").click();
  const form = dialog(page, "Produce record");
  await fill(form, { Value: "a long letter" });

  // A new password ends the session. First it ends while the user is typing.
  await setPassword("second");
  await signIn(page, { user: "carol", password: "second" });
  assert.equal(await field(form, "Value").inputValue(), "a long letter");

  // Then it ends while the form is being sent.
  const expire = (route) => setPassword("third").then(() => route.continue());
  await page.route("**/v1/topics/letters/records", expire, { times: 1 });
  await button(form, "Produce").click();
  await signIn(page, { user: "carol", password: "third" });
  await status(page, /Produced offset 0/);
  assert.deepEqual((await cluster.consume("letters")).map(({ value }) => value), ["a long letter"]);
  assert.equal(await field(page, "Filter").inputValue(), "value.unfinished ==");
});
