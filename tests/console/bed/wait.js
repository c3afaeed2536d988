// Waits for conditions. The limits are generous, because they only end tests that have failed.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

export const PATIENCE_MS = Number(process.env.CONSOLE_PATIENCE_SECONDS ?? 60) * 1000;
const POLL_MS = 100;

/**
 * Repeats `attempt` until it throws nothing, and returns its result. At the limit, its last error is thrown.
 * @template T
 * @param {() => T | Promise<T>} attempt
 */
export async function eventually(attempt, limitMs = PATIENCE_MS) {
  const deadline = performance.now() + limitMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await pause(POLL_MS);
  }
}

/** Waits until `read` returns the expected value. */
export function becomes(read, expected) {
  return eventually(async () => assert.deepEqual(await read(), expected));
}

/** Fails if `promise` takes longer than the limit. */
export function within(limitMs, what, promise) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what} did not end within ${limitMs / 1000} s`)), limitMs);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}
