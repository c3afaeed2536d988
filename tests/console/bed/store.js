// A real S3 server (versitygw) with one empty bucket.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { S3_SERVER } from "./places.js";
import { freePort } from "./ports.js";
import { Server, scratch } from "./process.js";
import { eventually } from "./wait.js";

const ACCESS_KEY = "someone";
const SECRET_KEY = "a-secret-key";

/** Starts the server, and returns it with the settings of brokers that archive to it. */
export async function startStore() {
  assert(fs.existsSync(S3_SERVER), "there is no S3 server: run `cargo ci versitygw`, then use `cargo ci exec`");
  const directory = scratch("store");
  fs.mkdirSync(path.join(directory, "archives"));
  const address = `127.0.0.1:${await freePort()}`;
  const keys = ["--access", ACCESS_KEY, "--secret", SECRET_KEY];
  const server = new Server([S3_SERVER, ...keys, "--port", address, "--quiet", "posix", directory]);
  await eventually(() => fetch(`http://${address}`), 60_000);
  const settings = {
    "klamm.archive.url": "s3://archives/klamm",
    "klamm.archive.s3.endpoint": `http://${address}`,
    "klamm.archive.s3.access.key.id": ACCESS_KEY,
    "klamm.archive.s3.secret.access.key": SECRET_KEY,
  };
  return { server, settings };
}
