// Takes screenshots and compares them with those in `screenshots/`. References are Chromium's own files, so an
// unchanged page gives the same bytes, and nothing has to be decoded.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { PNG, pixelmatch } from "./packages.js";
import { RESULTS, TESTS } from "./places.js";
import { eventually } from "./wait.js";

const REFERENCES = path.join(TESTS, "screenshots");
const DIFFERENT_SHARE_MAX = 0.001;
/** How far apart two colours may be to count as equal. pixelmatch's default would miss a changed background. */
const COLOUR_DISTANCE_MAX = 0.03;

/** Returns a PNG of the viewport, once it equals the expected one or the one before. */
export function takePicture(page, expected = null) {
  let last = null;
  return eventually(async () => {
    const before = last;
    last = await page.screenshot({ animations: "disabled", caret: "hide" });
    assert(expected?.equals(last) || before?.equals(last), "the page keeps changing");
    return last;
  });
}

/** Compares the page with a reference. Returns a list with the difference as text, or an empty one. */
export async function compare(page, name, { accept = false }) {
  const file = path.join(REFERENCES, `${name}.png`);
  const old = fs.existsSync(file) ? fs.readFileSync(file) : null;
  const now = await takePicture(page, old);
  if (old?.equals(now)) return [];
  if (accept) {
    write(file, now);
    return [];
  }
  const result = path.join(RESULTS, "screenshots", name);
  write(`${result}.new.png`, now);
  if (!old) return [`${name} has no reference yet: see ${result}.new.png`];
  const { diff, share } = difference(PNG.sync.read(old), PNG.sync.read(now));
  if (share <= DIFFERENT_SHARE_MAX) return [];
  write(`${result}.old.png`, old);
  write(`${result}.diff.png`, PNG.sync.write(diff));
  return [`${(share * 100).toFixed(2)} % of ${name} differ: see ${result}.{old,new,diff}.png`];
}

function difference(old, now) {
  const { width, height } = now;
  const diff = new PNG({ width, height });
  if (old.width !== width || old.height !== height) return { diff, share: 1 };
  const pixels = pixelmatch(old.data, now.data, diff.data, width, height, { threshold: COLOUR_DISTANCE_MAX });
  return { diff, share: pixels / (width * height) };
}

export function write(file, bytes) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, bytes);
}
