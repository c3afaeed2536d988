// Child processes and their files. Both end with the run; the processes even if the run is killed.

import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

const SCRATCH = fs.mkdtempSync(path.join(os.tmpdir(), "klamm-console-"));
const running = new Set();

process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
  fs.rmSync(SCRATCH, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

/** Creates an empty directory. */
export function scratch(name) {
  return fs.mkdtempSync(path.join(SCRATCH, `${name}-`));
}

/** A program that runs until it is killed. */
export class Server {
  log = "";

  constructor(words) {
    this.child = start(words);
    this.ended = once(this.child, "close");
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding("utf8").on("data", (text) => (this.log += text));
    }
  }

  /** Waits for a line of the log, and returns the match. */
  async logged(pattern) {
    let hasEnded = false;
    while (!pattern.test(this.log)) {
      if (hasEnded) throw new Error(`the process ended before it logged ${pattern}:\n${this.log.slice(-2000)}`);
      const more = new Promise((resolve) => this.child.stderr.once("data", () => resolve(false)));
      hasEnded = await Promise.race([more, this.ended.then(() => true)]);
    }
    return this.log.match(pattern);
  }

  async kill() {
    this.child.kill("SIGKILL");
    await this.ended;
  }
}

/**
 * Runs a program that has to succeed, and returns its output.
 * @param {string[]} words
 * @param {{input?: string | Buffer, environment?: Record<string, string>}} options
 */
export async function run(words, { input = "", environment = {} } = {}) {
  const child = start(words, environment);
  const [output, errors] = [child.stdout.toArray(), child.stderr.toArray()];
  // The exit code reports a program that ends without reading its input.
  child.stdin.on("error", () => {}).end(input);
  const [code] = await once(child, "close");
  const text = Buffer.concat(await output).toString();
  if (code === 0) return text;
  throw new Error(`${words.join(" ")} exited with ${code}:\n${Buffer.concat(await errors)}${text.slice(0, 4000)}`);
}

function start(words, environment = {}) {
  // Brokers would read `KLAMM_…` as settings, and must not find the user's credentials for AWS.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(KLAMM|KAFKA|AWS)_/.test(name));
  const env = { ...Object.fromEntries(inherited), ...environment };
  const child = spawn("setpriv", ["--pdeathsig", "KILL", ...words], { env });
  running.add(child);
  child.on("exit", () => running.delete(child));
  return child;
}
