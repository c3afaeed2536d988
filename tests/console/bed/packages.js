// The npm packages of the tests. They are installed under `target/` on first use, and after the lock file changes.

import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { PACKAGES, TESTS } from "./places.js";

install();
const require = createRequire(path.join(PACKAGES, "package.json"));

/** @type {typeof import("playwright-core")} */
export const playwright = require("playwright-core");
/** @type {typeof import("kafkajs")} */
export const kafkajs = require("kafkajs");
export const { PNG } = require("pngjs");
export const pixelmatch = (await import(pathToFileURL(require.resolve("pixelmatch")).href)).default;
export const AXE_SOURCE = fs.readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
export const TSC = path.join(PACKAGES, "node_modules/.bin/tsc");

function install() {
  const lock = fs.readFileSync(path.join(TESTS, "package-lock.json"), "utf8");
  const stamp = path.join(PACKAGES, "installed");
  if (fs.existsSync(stamp) && fs.readFileSync(stamp, "utf8") === lock) return;
  fs.rmSync(PACKAGES, { recursive: true, force: true });
  fs.mkdirSync(PACKAGES, { recursive: true });
  for (const name of ["package.json", "package-lock.json"]) {
    fs.copyFileSync(path.join(TESTS, name), path.join(PACKAGES, name));
  }
  execFileSync("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], { cwd: PACKAGES, stdio: "inherit" });
  fs.writeFileSync(stamp, lock);
}
