// Where the tests find the sources and the binary, and where they write.

import path from "node:path";
import { fileURLToPath } from "node:url";

export const TESTS = fileURLToPath(new URL("..", import.meta.url));
export const ROOT = path.resolve(TESTS, "../..");
export const PAGES = path.join(ROOT, "console");
export const PACKAGES = path.join(ROOT, "target/ci/console");
export const S3_SERVER = path.join(ROOT, "target/ci/go/bin/versitygw");
/** Pictures and logs of failed tests. */
export const RESULTS = path.join(ROOT, "target/console");
export const BINARY = path.resolve(process.env.KLAMM_BINARY ?? path.join(ROOT, "target/release/klamm"));
