// Shows text that others have written: names, records and messages of the broker.

import { html } from '../vendor/preact.js';
import { CONTROLS, CONTROLS_IN_LINES, escapeControls } from '../lib/format.js';

/** More parts would make the page slow, so their escapes are not highlighted. */
const PARTS_MAX = 2000;

/**
 * Isolates text from its surroundings, so that it cannot reorder them, and makes control characters visible.
 * @param {string} content
 * @param {boolean} [keepsLines] Whether line breaks and tabs stay as they are.
 */
export function text(content, keepsLines = false) {
  // `split` puts the runs of control characters at the odd indexes.
  const parts = content.split(keepsLines ? CONTROLS_IN_LINES : CONTROLS)
    .map((part, index) => (index % 2 ? escapeControls(part) : part));
  if (parts.length > PARTS_MAX) return html`<bdi>${parts.join('')}</bdi>`;
  const marked = parts.map((part, index) => (index % 2 ? html`<span class="control">${part}</span>` : part));
  return html`<bdi>${marked}</bdi>`;
}

/**
 * A state in words. Its colour only repeats them.
 * @param {string} label
 * @param {'good' | 'warn' | 'bad' | 'plain'} [tone]
 */
export function badge(label, tone = 'plain') {
  return html`<span class="badge ${tone}">${label}</span>`;
}
