// The browser profile of one test. It notes uncaught errors, violations of the content security policy, script
// dialogs and requests to other hosts; any of them fails the test.

import fs from "node:fs";
import path from "node:path";
import { PAGES } from "./places.js";
import { PATIENCE_MS } from "./wait.js";

export const DESKTOP = { width: 1280, height: 720 };
/** What a desktop has room for at a zoom of 200 %. */
export const ZOOMED = { width: DESKTOP.width / 2, height: DESKTOP.height / 2 };
export const PHONE = { width: 390, height: 720 };

/** @typedef {import("playwright-core").Page} Page */

export class Visitor {
  /** @type {string[]} */
  problems = [];
  /** @type {import("playwright-core").BrowserContext} */
  context;
  /** @type {Page} */
  page;

  /** @param {import("playwright-core").Browser} browser */
  static async create(browser) {
    const visitor = new Visitor();
    const options = { viewport: DESKTOP, locale: "en-US", timezoneId: "UTC", ignoreHTTPSErrors: true };
    const context = await browser.newContext({ ...options, colorScheme: "light", reducedMotion: "reduce" });
    visitor.context = context;
    context.setDefaultTimeout(PATIENCE_MS);
    await visitor.#watch();
    if (process.env.CONSOLE_PAGES === "sources") await context.route(isPage, fromSources);
    visitor.page = await context.newPage();
    return visitor;
  }

  async #watch() {
    const note = (problem) => void this.problems.push(problem);
    this.context.on("weberror", (event) => note(`uncaught: ${event.error().stack}`));
    this.context.on("dialog", (dialog) => {
      note(`a script opened a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    this.context.on("request", (request) => {
      const { protocol, hostname } = new URL(request.url());
      if (protocol.startsWith("http") && hostname !== "127.0.0.1") note(`request to another host: ${request.url()}`);
    });
    await this.context.exposeFunction("noteProblem", note);
    await this.context.addInitScript(() => {
      addEventListener("securitypolicyviolation", ({ violatedDirective, blockedURI, sourceFile, lineNumber }) => {
        window["noteProblem"](`${violatedDirective} blocked ${blockedURI} in ${sourceFile}:${lineNumber}`);
      });
    });
  }

  async close() {
    await this.context.unrouteAll({ behavior: "ignoreErrors" });
    await this.page.unrouteAll({ behavior: "ignoreErrors" });
    await this.context.close();
  }
}

function isPage({ pathname }) {
  return /^(\/kafka)?\/($|console\/)/.test(pathname);
}

const TYPES = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };

/** Responds with the file in `console/`, under the headers of the broker's response. */
async function fromSources(route) {
  const name = new URL(route.request().url()).pathname.replace(/^(\/kafka)?\/(console\/)?/, "") || "index.html";
  const headers = (await route.fetch()).headers();
  for (const header of ["content-encoding", "content-length", "etag"]) delete headers[header];
  headers["content-type"] = `${TYPES[path.extname(name)]}; charset=utf-8`;
  await route.fulfill({ status: 200, headers, body: fs.readFileSync(path.join(PAGES, name)) });
}
