// Requests to the broker. A request that needs a login waits for the sign-in dialog, and is then repeated.

import { Store } from './store.js';

/**
 * @typedef {Record<string, string | number | boolean | null | undefined>} Params
 * @typedef {{body?: unknown, signal?: AbortSignal, prompt?: boolean}} Options `prompt: false` makes 401 an error.
 */

/** When the broker stopped answering; `null` while it answers. */
export const lostSince = new Store(/** @type {number?} */ (null));

/** Set while requests wait for the sign-in dialog. */
export const signInPrompt = new Store(/** @type {{done: Promise<boolean>, end: (ok: boolean) => void}?} */ (null));

export class ApiError extends Error {
  /**
   * @param {number} status 0 if there was no response.
   * @param {{error?: string, position?: number, length?: number, reasons?: {code: string, text: string}[]}} body
   */
  constructor(status, body) {
    super(body.error ?? `the broker answered with status ${status}`);
    this.status = status;
    this.body = body;
  }
}

/** Opens the sign-in dialog, unless it is open. Resolves to whether the user has signed in. */
export function askToSignIn() {
  if (signInPrompt.value) return signInPrompt.value.done;
  /** @type {(ok: boolean) => void} */
  let end = () => {};
  /** @type {Promise<boolean>} */
  const done = new Promise((resolve) => (end = resolve));
  signInPrompt.set({ done, end });
  return done.finally(() => signInPrompt.set(null));
}

/**
 * `?a=1&b=2`, without the parameters that are empty or false.
 * @param {Params} [params]
 */
export function queryString(params = {}) {
  const given = Object.entries(params).filter(([, value]) => value || value === 0);
  return given.length ? `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}` : '';
}

/** Browsers rewrite the segments `.` and `..`, and proxies decode slashes, so such names go into the query. */
export const REWRITTEN_NAME = /^(|\.|\.\.|-)$|[/\\]/;

/**
 * The path of a resource.
 * @param {string} kind
 * @param {string} name
 * @param {string} [rest]
 */
export function pathOf(kind, name, rest = '') {
  const inQuery = ['groups', 'users'].includes(kind) && REWRITTEN_NAME.test(name);
  const encoded = encodeURIComponent(name);
  return inQuery ? `/v1/${kind}/-${rest}?name=${encoded}` : `/v1/${kind}/${encoded}${rest}`;
}

/**
 * The address of a path such as `/v1/topics`. A proxy may serve the console under a prefix.
 * @param {string} path
 */
export function addressOf(path) {
  return new URL(`.${path}`, location.href).href;
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 * @returns {Promise<any>} The JSON of the response.
 */
export async function request(method, path, options) {
  return (await send(method, path, options)).json();
}

/**
 * Yields the objects of a response with one JSON object per line, in batches as they arrive. A response that is cut
 * just ends, so callers have to check that it is complete.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<any[]>}
 */
export async function* streamLines(path, signal) {
  const { body } = await send('GET', path, { signal });
  const reader = /** @type {ReadableStream} */ (body).pipeThrough(new TextDecoderStream()).getReader();
  let unfinished = '';
  try {
    for (;;) {
      const { value } = await reader.read().catch(() => ({ value: undefined }));
      if (value === undefined) return;
      const lines = value.split('\n');
      lines[0] = unfinished + lines[0];
      unfinished = lines.pop() ?? '';
      yield lines.filter(Boolean).map((line) => JSON.parse(line));
    }
  } finally {
    // The caller may have stopped reading.
    reader.cancel().catch(() => {});
  }
}

/**
 * @param {string} method
 * @param {string} path
 * @param {Options} [options]
 * @returns {Promise<Response>}
 */
async function send(method, path, options = {}) {
  const { body, signal, prompt = true } = options;
  const headers = { 'Klamm-Console': '1', ...(body ? { 'Content-Type': 'application/json' } : {}) };
  // A broker that hangs is reported too. Changes are exempt, because they may take long.
  const timer = method === 'GET' ? setTimeout(reportLost, 10_000) : undefined;
  const content = JSON.stringify(body);
  const response = await fetch(addressOf(path), { method, headers, signal, body: content, cache: 'no-store' })
    .then((response) => (isFromProxy(response) ? Promise.reject(response) : response))
    .catch(() => {
      if (!signal?.aborted) reportLost();
      throw new ApiError(0, { error: 'the broker does not answer' });
    })
    .finally(() => clearTimeout(timer));
  lostSince.set(null);
  if (response.ok) return response;
  const error = new ApiError(response.status, await response.json().catch(() => ({})));
  if (response.status === 401 && prompt && (await askToSignIn())) return send(method, path, options);
  throw error;
}

/**
 * Whether a proxy says that it cannot reach the broker, whose own errors are JSON.
 * @param {Response} response
 */
function isFromProxy({ status, headers }) {
  return [502, 503, 504].includes(status) && !headers.get('Content-Type')?.includes('json');
}

function reportLost() {
  lostSince.set(lostSince.value ?? Date.now());
}
