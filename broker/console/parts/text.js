// Shows text that others have written: names, records and messages of the broker.

import { html } from '../vendor/preact.js';
import { CONTROLS, escapeControls } from '../lib/format.js';

/**
 * Isolates text from its surroundings, so that it cannot reorder them, and makes control characters visible.
 * @param {string} content
 * @param {boolean} [keepsLines] Whether line breaks and tabs stay as they are.
 */
export function text(content, keepsLines = false) {
  // `split` puts the runs of control characters at the odd indexes.
  const parts = content.split(CONTROLS).map((part, index) => {
    if (index % 2 === 0 || (keepsLines && /^[\n\t]+$/.test(part))) return part;
    const lineBreak = keepsLines && part.includes('\n') && '\n';
    return html`<span class="control">${escapeControls(part)}</span>${lineBreak}`;
  });
  return html`<bdi>${parts}</bdi>`;
}

/**
 * A state in words. Its colour only repeats them.
 * @param {string} label
 * @param {'good' | 'warn' | 'bad' | 'plain'} [tone]
 */
export function badge(label, tone = 'plain') {
  return html`<span class="badge ${tone}">${label}</span>`;
}
