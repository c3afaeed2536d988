// One record in a panel beside the list: its key, value and headers.

import { html, useMemo, useState } from '../../vendor/preact.js';
import { httpOption, klamm } from '../../lib/command.js';
import { exactTime, size, zone } from '../../lib/format.js';
import { link, route } from '../../lib/route.js';
import { denial } from '../../lib/session.js';
import { Button } from '../../parts/controls.js';
import { Command, Copy } from '../../parts/copy.js';
import { Dialog, openDialog } from '../../parts/dialog.js';
import { Failure, Notice } from '../../parts/notices.js';
import { Facts, Section } from '../../parts/page.js';
import { Table } from '../../parts/table.js';
import { badge, text } from '../../parts/text.js';
import { download, useRecord } from './fetching.js';
import { bytesOf, hex, hexDump, indentedJson, summary } from './payload.js';
import { Resend } from './produce.js';

/** @import { Header, KafkaRecord, Topic } from '../../lib/types.js' */

const SHOWN_BYTES = 64_000;
const CUT = 'Only the beginning is loaded. Download or export it instead.';

/** @type {Column<Header>[]} */
const HEADER_COLUMNS = [
  { name: 'Name', kind: 'mono wraps', cell: ({ key }) => text(key) },
  {
    name: 'Value',
    kind: 'mono wraps',
    cell: ({ value, value_base64 }) => (value ? text(value) : hex(bytesOf(null, value_base64)) || summary(value)),
  },
];

/** @param {{topic: Topic, records: KafkaRecord[], first: number}} props */
export function RecordDetail({ topic, records, first }) {
  const [index, setIndex] = useState(first);
  const loaded = useRecord(records[index], SHOWN_BYTES);
  const record = loaded.record ?? records[index];
  const { partition, offset, timestamp, key, key_base64, value, value_base64, headers } = record;
  const place = { partition, from: offset, until: offset + 1 };
  const { uncommitted } = route.value.query;
  const isolation = uncommitted && 'read_uncommitted';
  const address = new URL(link(['topics', topic.topic], { ...place, uncommitted }), location.href);
  const exported = { topic: topic.topic, partition, offset, timestamp, key, key_base64, value, value_base64, headers };
  const isLoading = !loaded.record && !loaded.error;
  const step = (/** @type {string} */ label, /** @type {number} */ to) => html`
    <button class="small" aria-disabled=${!records[to]} onClick=${() => records[to] && setIndex(to)}>${label}</button>`;
  return html`
    <${Dialog} title="Offset ${offset} of partition ${partition}" kind="panel">
      <div class="stack" aria-busy=${isLoading}>
        <div class="row">
          <${Button} kind="small" denied=${denial(topic, 'write', 'this topic')}
            onClick=${() => openDialog(Resend, { topic, original: record })}>Edit and resend<//>
          <${Copy} what="record" content=${JSON.stringify(exported)} denied=${record.truncated ? CUT : undefined} />
          <${Copy} what="link" content=${address.href} />
          <div class="row last">${step('Previous', index - 1)}${step('Next', index + 1)}</div>
        </div>
        <${Facts} of=${{
          [`Time (${zone()})`]: exactTime(timestamp),
          Format: record.format ?? 'tombstone',
          Schema: record.schema ?? undefined,
          Storage: record.archived ? badge('archived') : 'on disk',
        }} />
        <${Failure} error=${loaded.error} />
        ${record.problem && html`<${Notice} tone="warn">The value was not decoded: ${text(record.problem)}<//>`}
        <${Payload} key="key ${index}" record=${record} part="key" isLoading=${isLoading} />
        <${Payload} key="value ${index}" record=${record} part="value" isLoading=${isLoading} />
        <${Section} title="Headers">
          ${headers.length ? html`<${Table} caption="Headers" columns=${HEADER_COLUMNS} rows=${headers} />` : html`
            <p class="hint">None.</p>`}
        <//>
        <${Command} line=${klamm('search', [topic.topic], { ...place, isolation, decode: true, http: httpOption() })} />
      </div>
    <//>`;
}

/** @param {{record: KafkaRecord, part: 'key' | 'value', isLoading: boolean}} props */
function Payload({ record, part, isLoading }) {
  const [chosen, setChosen] = useState('');
  const [error, setError] = useState(/** @type {Error | undefined} */ (undefined));
  const [content, base64, length] = [record[part], record[`${part}_base64`], record[`${part}_bytes`]];
  const bytes = useMemo(() => bytesOf(content, base64), [record]);
  const json = part === 'value' ? record.decoded ?? (record.format === 'json' && content) : record.decoded_key;
  const isBinary = base64 || (part === 'value' && record.format === 'binary');
  const views = [json && 'JSON', !isBinary && 'Text', 'Hex'].filter(Boolean);
  const view = chosen || views[0];
  const body = useMemo(() => {
    if (view === 'JSON') return indentedJson(json || '');
    return view === 'Text' ? text(content ?? '', true) : hexDump(bytes);
  }, [record, view]);

  const title = part === 'key' ? 'Key' : 'Value';
  if (!bytes.length) return html`<${Section} title=${title}><p>${summary(content)}</p><//>`;

  // Decoded text can be longer than the value. A cut between characters leaves up to three bytes unused.
  const isDecodedCut = view === 'JSON' && record.truncated && bytesOf(json || '').length > SHOWN_BYTES - 4;
  const isCut = bytes.length < (length ?? 0) || isDecodedCut;
  const copied = view === 'Hex' ? hex(bytes) : (view === 'JSON' && json) || content;
  const save = () => download(record.topic, `/partitions/${record.partition}/records/${record.offset}/${part}`)
    .then(() => setError(undefined), setError);
  const actions = html`
    <div class="choice" role="group" aria-label="Show the ${part} as">
      ${views.map((name) => html`
        <button class="small" aria-pressed=${name === view} onClick=${() => setChosen(`${name}`)}>${name}</button>`)}
    </div>
    <${Copy} what=${part} short content=${copied} denied=${isCut || isLoading ? CUT : undefined} />
    <button class="small" aria-label="Download ${part}" onClick=${save}>Download</button>`;
  return html`
    <${Section} title=${html`${title} <small>${size(length)}</small>`} actions=${actions}>
      <${Failure} error=${error} />
      ${isCut && !isLoading && html`<${Notice}>Only the beginning is shown. The download has all ${size(length)}.<//>`}
      <pre class="block ${view === 'Hex' ? 'dump' : ''}" role="group" aria-label=${title} tabindex="0">${body}</pre>
    <//>`;
}
