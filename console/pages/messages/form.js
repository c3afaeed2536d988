// The search form. Submitting it changes the address, and the address starts the search.

import { html, useLayoutEffect, useState } from '../../vendor/preact.js';
import { ApiError } from '../../lib/api.js';
import { escapeControls, fieldTime, isoTime, sentence, zone } from '../../lib/format.js';
import { link, navigate } from '../../lib/route.js';
import { Checkbox, Field, submits, useFields } from '../../parts/controls.js';
import { text } from '../../parts/text.js';
import { PRESETS, hasConditions, isTime } from './query.js';

/** @import { Query } from './query.js' */

const EXAMPLES = [
  ['value.customer.id == 4711', 'a field of the value; also value.items[0] and value["a b"]'],
  ['value.total >= 100 && !(value.paid == true)', 'compare with == != < <= > >=, combine with && || !'],
  ['headers.type ~ "^order"', 'a regular expression, anywhere in the text; also headers["a-b"]'],
  ['key contains "47" || value == null', 'a part of the key, or a tombstone'],
  ['timestamp > "2026-12-18T18:00:00Z"', 'also partition and offset'],
];

/** How long after its timestamp a record may have been written. With a limit, a search ends before the topic does. */
const DELAYS = [['', 'Any delay'], ['1m', 'Up to 1 minute'], ['1h', 'Up to 1 hour'], ['24h', 'Up to 24 hours']];

/**
 * The error, if it has a place in the filter.
 * @param {Error} [error]
 */
export function filterError(error) {
  return error instanceof ApiError && error.body.position !== undefined ? error : undefined;
}

/** @param {{topic: import('../../lib/types.js').Topic, query: Query, invalid?: ApiError}} props */
export function SearchForm({ topic, query, invalid }) {
  const [fields, bind, change] = useFields(fieldsOf(query));
  const [showsHelp, setShowsHelp] = useState(false);
  // Running the same search again keeps what was typed since.
  useLayoutEffect(() => change(fieldsOf(query)), [JSON.stringify(query)]);

  const isLive = Boolean(query.live);
  const search = (/** @type {boolean} */ live) => navigate(link(['topics', topic.topic], { ...queryOf(fields), live }));
  const ranges = [
    ['', hasConditions(fields) && !isLive ? 'Whole topic' : 'Newest records'],
    ['beginning', 'From the beginning'],
    ...PRESETS.map(({ last, label }) => [last, label]),
    ['times', 'Between times'],
    ['offsets', 'Between offsets'],
  ];
  const partitions = new Set([...topic.partitions.map(({ partition }) => String(partition)), query.partition || '0']);
  return html`
    <form class="search stack" role="search" aria-label="Records" onSubmit=${submits(() => search(isLive))}>
      <div class="fields">
        <${Field} label="Key" placeholder="The exact key" ...${bind('key')} />
        <${Field} label="Text" placeholder="Anywhere" ...${bind('text')} />
        <${Field} label="Partition" kind="short" options=${[['', 'All'], ...partitions]} ...${bind('partition')} />
        <${Field} label="Range" kind="short" options=${ranges} ...${bind('range')} />
        ${fields.range === 'times' && html`
          <${Field} label="From (${zone()})" kind="time" type="datetime-local" step="1" ...${bind('fromTime')} />
          <${Field} label="Until (${zone()})" kind="time" type="datetime-local" step="1" ...${bind('untilTime')} />
          <${Field} label="Late records" kind="short" options=${DELAYS} ...${bind('late_by')} />`}
        ${fields.range === 'offsets' && html`
          <${Field} label="From offset" kind="short" type="number" min="0" ...${bind('fromOffset')} />
          <${Field} label="Before offset" kind="short" type="number" min="0" ...${bind('untilOffset')} />`}
      </div>
      <div class="fields">
        <${Field} label="Filter" kind="mono long" placeholder='value.total > 100 && headers.type ~ "order"'
          aria-invalid=${Boolean(invalid)} hint=${invalid && mistake(query.filter ?? '', invalid)}
          ...${bind('filter')} />
        <div class="row">
          <button class="primary">Search</button>
          <button type="button" aria-pressed=${isLive} onClick=${() => search(!isLive)}>Live</button>
          <button type="button" class="quiet" aria-expanded=${showsHelp} onClick=${() => setShowsHelp(!showsHelp)}>
            Filter help
          </button>
          <${Checkbox} label="Include uncommitted" ...${bind('uncommitted')} />
        </div>
      </div>
      ${showsHelp && html`
        <dl class="help">
          ${EXAMPLES.map(([example, meaning]) => html`<dt><code>${example}</code></dt><dd>${meaning}</dd>`)}
        </dl>`}
    </form>`;
}

/**
 * The filter with the place of its error marked.
 * @param {string} filter
 * @param {ApiError} error
 */
function mistake(filter, { message, body: { position = 0, length = 1 } }) {
  const part = (/** @type {number[]} */ ...range) => escapeControls([...filter].slice(...range).join(''));
  const end = position + Math.max(1, length);
  return html`
    <div class="mistake" role="alert">
      <pre>${part(0, position)}<mark>${part(position, end) || ' '}</mark>${part(end)}</pre>
      At character ${position + 1}: ${text(sentence(message))}
    </div>`;
}

/** @param {Query} query */
function fieldsOf(query) {
  const { key = '', text = '', filter = '', partition = '', last, from = '', until = '', late_by = '' } = query;
  const offset = (/** @type {string} */ position) => (/^\d+$/.test(position) ? position : '');
  const time = (/** @type {string} */ position) => (isTime(position) ? fieldTime(position) : '');
  let range = PRESETS.find((preset) => preset.last === last)?.last ?? '';
  if (time(from) || time(until)) range ||= 'times';
  if (offset(from) || offset(until)) range ||= 'offsets';
  if (from === 'beginning') range ||= from;
  const bounds = { fromTime: time(from), untilTime: time(until), fromOffset: offset(from), untilOffset: offset(until) };
  return { key, text, filter, partition, range, late_by, uncommitted: Boolean(query.uncommitted), ...bounds };
}

/**
 * @param {ReturnType<typeof fieldsOf>} fields
 * @returns {import('../../lib/api.js').Params}
 */
function queryOf({ range, fromTime, untilTime, fromOffset, untilOffset, late_by, ...rest }) {
  switch (range) {
    case 'times': return { ...rest, from: isoTime(fromTime), until: isoTime(untilTime), late_by: untilTime && late_by };
    case 'offsets': return { ...rest, from: fromOffset, until: untilOffset };
    case 'beginning': return { ...rest, from: range };
    default: return { ...rest, last: range };
  }
}
