// Messages about errors, missing brokers and finished actions.

import { html } from '../vendor/preact.js';
import { ApiError, askToSignIn, lostSince } from '../lib/api.js';
import { sentence, time, zone } from '../lib/format.js';
import { Store, useStore } from '../lib/store.js';
import { text } from './text.js';

/**
 * @import { View } from '../vendor/preact.js'
 * @import { Resource } from '../lib/resource.js'
 * @import { Unreachable } from '../lib/types.js'
 */

const toast = new Store('');
let toastTimer = 0;

/**
 * Shows the result of an action for some seconds.
 * @param {string} message
 */
export function announce(message) {
  clearTimeout(toastTimer);
  toast.set(message);
  toastTimer = setTimeout(() => toast.set(''), 6000);
}

export function Toast() {
  const message = useStore(toast);
  return html`<div class="toast" role="status">${message && html`<p>${text(message)}</p>`}</div>`;
}

/** @param {{tone?: string, role?: string, children: View}} props */
export function Notice({ tone = 'plain', role, children }) {
  return html`<div class="notice ${tone}" role=${role}>${children}</div>`;
}

/**
 * A problem and its next step. The broker puts commands in backticks.
 * @param {{text: string}} reason
 */
export function advice(reason) {
  const parts = sentence(reason.text).split('`');
  return html`<p>${parts.map((part, index) => (index % 2 ? html`<code>${text(part)}</code>` : text(part)))}</p>`;
}

/** @param {{error?: Error}} props */
export function Failure({ error }) {
  if (!error) return null;
  const reasons = error instanceof ApiError ? error.body.reasons?.map((reason) => reason.text) : undefined;
  const lines = reasons?.length ? reasons : [error.message];
  return html`<${Notice} tone="bad" role="alert">${lines.map((line) => html`<p>${text(sentence(line))}</p>`)}<//>`;
}

/**
 * Says why the data of a resource is missing, old or incomplete.
 * @param {{of: Resource<{unreachable?: Unreachable[]}>}} props
 */
export function LoadState({ of: { data, error } }) {
  if (error?.status === 401) {
    return html`
      <${Notice}>You are not signed in. <button class="small" onClick=${askToSignIn}>Sign in now</button><//>`;
  }
  return html`
    ${!data && !error && html`<p class="loading">Loading…</p>`}
    ${(error?.status !== 0 || !data) && html`<${Failure} error=${error} />`}
    ${!!data?.unreachable?.length && html`
      <${Notice} tone="warn" role="status">
        ${data.unreachable.map(({ broker, reason }) => html`
          <p><b>Broker ${broker} is unreachable</b>, so its part is missing here: ${text(reason)}</p>`)}
      <//>`}`;
}

export function ConnectionNotice() {
  const since = useStore(lostSince);
  return since !== null && html`
    <${Notice} tone="bad" role="alert">
      <b>The broker at ${location.host} does not answer.</b> You see the data from before ${time(since)} (${zone()}).
      The console keeps trying.
    <//>`;
}
