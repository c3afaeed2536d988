// Shows the lines of a schema or of a comparison. Long ones appear in parts.

import { html, useState } from '../../vendor/preact.js';
import { count } from '../../lib/format.js';
import { text } from '../../parts/text.js';

const LINES_PER_STEP = 1000;
const TAGS = { unchanged: 'div', added: 'ins', removed: 'del', gap: 'i' };

/** @param {{label: string, lines: import('./lines.js').Line[]}} props */
export function Listing({ label, lines }) {
  const [limit, setLimit] = useState(LINES_PER_STEP);
  return html`
    <div class="block listing" role="group" aria-label=${label}>
      ${lines.slice(0, limit).map(({ kind, content }) => html`<${TAGS[kind]}>${text(content, true)}<//>`)}
    </div>
    ${lines.length > limit && html`
      <div class="row">
        <button type="button" onClick=${() => setLimit(limit + LINES_PER_STEP)}>Show more</button>
        <small>${count(limit)} of ${count(lines.length)} lines</small>
      </div>`}`;
}
