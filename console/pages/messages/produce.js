// The dialogs that write a record: a new one, or an edited copy.

import { html, useState } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm, quote } from '../../lib/command.js';
import { escapeControls, unescapeControls } from '../../lib/format.js';
import { navigate } from '../../lib/route.js';
import { Field } from '../../parts/controls.js';
import { Dialog, FormDialog } from '../../parts/dialog.js';
import { Failure } from '../../parts/notices.js';
import { useRecord } from './fetching.js';

/**
 * @import { KafkaRecord, Topic } from '../../lib/types.js'
 * @import { FieldEvent } from '../../parts/controls.js'
 * @typedef {{encoding: string, content: string, isFixed?: boolean}} Draft A key or value in the form.
 */

/** Longer payloads would make their field slow, so they are sent unchanged. */
const EDITABLE_LENGTH = 100_000;

/** Longer records are left out of the command. */
const COMMAND_LENGTH = 1000;

const ENCODINGS = [['text', 'Text'], ['escaped', 'Escaped'], ['base64', 'Base64'], ['null', 'Null']];

const ESCAPES_HINT = '\\n, \\r, \\t, \\0 and \\u001b stand for characters, and \\\\ for a backslash.';

/** Fields drop or change these characters: one with a single line all line breaks, and others carriage returns. */
const LOST_IN_LINE = /[\n\r]/;
const LOST_IN_LINES = /\r/;

/**
 * Offers the form only when the complete record has arrived, so that a cut one is never sent.
 * @param {{topic: Topic, original: KafkaRecord}} props
 */
export function Resend({ topic, original }) {
  const { record, error } = useRecord(original);
  if (record) return html`<${Produce} topic=${topic} original=${record} />`;
  return html`
    <${Dialog} title="Edit and resend">
      ${error ? html`<${Failure} error=${error} />` : html`<p>Loading the whole record…</p>`}
    <//>`;
}

/** @param {{topic: Topic, original?: KafkaRecord}} props */
export function Produce({ topic, original }) {
  const [key, setKey] = useState(draftOf(original?.key, original?.key_base64));
  const [value, setValue] = useState(draftOf(original ? original.value : '', original?.value_base64, LOST_IN_LINES));
  const [headers, setHeaders] = useState(() => (original?.headers ?? []).map((header) => (
    { name: draftOf(header.key), draft: draftOf(header.value, header.value_base64) }
  )));
  const [chosen, choose] = useState(/** @type {string?} */ (null));
  // A copy stays in the partition of its original, unless it has another key.
  const hasSameKey = original && JSON.stringify(key) === JSON.stringify(draftOf(original.key, original.key_base64));
  const partition = chosen ?? (hasSameKey ? String(original.partition) : '');

  const body = {
    ...fieldOf('key', key),
    ...fieldOf('value', value),
    headers: headers.length ? headers.map(headerOf) : undefined,
    partition: partition ? Number(partition) : undefined,
  };
  const drafts = [key, value, ...headers.map(({ draft }) => draft)];
  const isShort = drafts.every(({ content }) => content.length < COMMAND_LENGTH);
  const produce = klamm('produce', [topic.topic], {
    format: 'json',
    file: !isShort && 'record.json',
    // The broker maps keys to partitions as Java does.
    X: !partition && key.encoding !== 'null' && 'partitioner=murmur2_random',
  });

  async function send() {
    const sent = await request('POST', pathOf('topics', topic.topic, '/records'), { body });
    // A view of the newest records is loaded again. A search keeps its results.
    if (!location.hash.includes('?')) navigate(location.hash);
    return `Produced offset ${sent.offset} of partition ${sent.partition}.`;
  }

  const headerFields = headers.map((header, index) => {
    const label = `Header ${index + 1}`;
    const change = (/** @type {object} */ changes) => setHeaders(headers.with(index, { ...header, ...changes }));
    const rename = (/** @type {FieldEvent} */ event) => {
      change({ name: { ...header.name, content: event.currentTarget.value } });
    };
    return html`
      <div class="fields">
        <${Field} label="${label} name" kind="mono short" value=${header.name.content} onInput=${rename} />
        <${DraftFields} label="${label} value" draft=${header.draft}
          onChange=${(/** @type {Draft} */ draft) => change({ draft })} />
        <div class="row">
          <button type="button" class="quiet" aria-label="Remove header ${index + 1}"
            onClick=${() => setHeaders(headers.toSpliced(index, 1))}>✕</button>
        </div>
      </div>`;
  });
  const addHeader = () => setHeaders([...headers, { name: draftOf(''), draft: draftOf('') }]);
  const partitions = [['', 'Automatic'], ...topic.partitions.map((one) => String(one.partition))];
  return html`
    <${FormDialog} title=${original ? 'Edit and resend' : 'Produce record'} action="Produce" kind="wide"
      onSubmit=${send} command=${isShort ? `printf '%s\\n' ${quote(JSON.stringify(body))} | ${produce}` : produce}>
      <div class="fields">
        <${DraftFields} label="Key" draft=${key} onChange=${setKey} />
        <${Field} label="Partition" kind="tiny" options=${partitions} value=${partition}
          onInput=${(/** @type {FieldEvent} */ event) => choose(event.currentTarget.value)} />
      </div>
      <div class="fields"><${DraftFields} label="Value" rows="9" draft=${value} onChange=${setValue} /></div>
      ${headerFields}
      <div class="row">
        <button type="button" class="small" onClick=${addHeader}>Add header</button>
        ${original && html`<small>The copy gets the current time. The original stays in the topic.</small>`}
      </div>
    <//>`;
}

/** @param {{label: string, rows?: number, draft: Draft, onChange: (draft: Draft) => void}} props */
function DraftFields({ label, rows, draft, onChange }) {
  if (draft.isFixed) return html`<p class="field"><b>${label}:</b> too large to edit here. It is sent unchanged.</p>`;
  const isNull = draft.encoding === 'null';
  const type = (/** @type {FieldEvent} */ event) => {
    onChange({ ...draft, encoding: isNull ? 'text' : draft.encoding, content: event.currentTarget.value });
  };
  return html`
    <${Field} label=${label} kind=${rows ? 'mono long' : 'mono'} rows=${rows} value=${isNull ? '' : draft.content}
      placeholder=${isNull ? 'null' : ''} hint=${draft.encoding === 'escaped' && ESCAPES_HINT} onInput=${type} />
    <${Field} label=${html`<span class="unseen">${label} </span>Encoding`} kind="tiny" options=${ENCODINGS}
      value=${draft.encoding}
      onInput=${(/** @type {FieldEvent} */ event) => onChange({ ...draft, encoding: event.currentTarget.value })} />`;
}

/**
 * @param {string | null | undefined} plain
 * @param {string} [base64]
 * @param {RegExp} [lost] What its field would not keep.
 * @returns {Draft}
 */
function draftOf(plain, base64, lost = LOST_IN_LINE) {
  const content = base64 ?? plain ?? '';
  const isFixed = content.length > EDITABLE_LENGTH;
  if (!isFixed && lost.test(content)) {
    return { encoding: 'escaped', content: escapeControls(content.replaceAll('\\', '\\\\')) };
  }
  return { encoding: base64 ? 'base64' : plain == null ? 'null' : 'text', content, isFixed };
}

/** @param {{name: Draft, draft: Draft}} header */
function headerOf({ name, draft }) {
  return { ...fieldOf('key', name), ...fieldOf('value', draft) };
}

/**
 * @param {string} name
 * @param {Draft} draft
 */
function fieldOf(name, { encoding, content }) {
  if (encoding === 'base64') return { [`${name}_base64`]: content.trim() };
  if (encoding === 'escaped') return { [name]: unescapeControls(content) };
  return { [name]: encoding === 'null' ? null : content };
}
