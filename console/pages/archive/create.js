// The dialog that gives a topic a table, with columns for the fields of its recent records.

import { html, useEffect, useState } from '../../vendor/preact.js';
import { pathOf, queryString, request, streamLines } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { count } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { Field, useFields } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';
import { LoadState, Notice } from '../../parts/notices.js';
import { Table } from '../../parts/table.js';
import { text } from '../../parts/text.js';

/**
 * @typedef {{name: string, type: string}} ProposedColumn
 * @typedef {{settings: Record<string, string>, columns: ProposedColumn[], records: number, errors: number,
 *   note: string?}} Proposal
 */

const RECORDS_MAX = 1000;
/** The broker takes a body of 1 MiB. */
const BYTES_MAX = 1_000_000;

/** @type {Column<ProposedColumn>[]} */
const COLUMNS = [
  { name: 'Column', cell: ({ name }) => text(name) },
  { name: 'Type', kind: 'wraps', cell: ({ type }) => text(type) },
];

/** @param {{taken: string[]}} props The topics that have tables. */
export function CreateTable({ taken }) {
  const [{ topic, catalog }, bind] = useFields({ topic: '', catalog: '' });
  /** @type {Resource<{topics: {topic: string}[]}>} */
  const topics = useResource('/v1/topics', 0);
  const names = (topics.data?.topics ?? []).map((one) => one.topic)
    .filter((name) => !taken.includes(name) && !name.startsWith('__'));
  const [found, setFound] = useState(/** @type {{proposal?: Proposal, error?: Error}} */ ({}));
  useEffect(() => {
    const stop = new AbortController();
    const show = (/** @type {typeof found} */ result) => stop.signal.aborted || setFound(result);
    show({});
    if (topic) propose(topic, stop.signal).then((proposal) => show({ proposal }), (error) => show({ error }));
    return () => stop.abort();
  }, [topic]);
  const { proposal, error } = found;

  async function create() {
    const body = { ...proposal?.settings, 'klamm.table.catalog': catalog.trim() || null };
    await request('PATCH', pathOf('topics', topic, '/configs'), { body });
    return `${topic} has a table. "Show DDL" says how to query it.`;
  }

  return html`
    <${FormDialog} title="Create table" action="Create table" onSubmit=${create} isReady=${!!proposal}
      command=${klamm('table create', [topic || 'TOPIC'], { catalog: catalog.trim() })}>
      <${LoadState} of=${topics} />
      <${Field} label="Topic" options=${[['', 'Choose a topic'], ...names]} ...${bind('topic')}
        hint="It is archived from now on, and its records become the rows of an Iceberg table." />
      <${Field} label="Catalogue" placeholder="None" ...${bind('catalog')}
        hint="glue:DATABASE for Athena, or rest:NAMESPACE. The brokers also serve the table themselves." />
      ${error && html`<${Notice} tone="bad">${text(error.message)}<//>`}
      ${proposal?.note && html`<${Notice}>${text(proposal.note)}<//>`}
      ${!!proposal?.errors && html`
        <${Notice} tone="warn">
          ${count(proposal.errors)} of the last ${count(proposal.records)} records do not fit, and become errors.
        <//>`}
      ${proposal && html`<${Table} caption="Columns for values" columns=${COLUMNS} rows=${proposal.columns} />`}
    <//>`;
}

/**
 * @param {string} topic
 * @param {AbortSignal} signal
 * @returns {Promise<Proposal>}
 */
async function propose(topic, signal) {
  const search = queryString({ order: 'newest', limit: RECORDS_MAX, max_bytes: 10 * BYTES_MAX });
  const records = [];
  let room = BYTES_MAX;
  for await (const batch of streamLines(pathOf('topics', topic, '/records') + search, signal)) {
    for (const record of batch) {
      const header = record.headers.findLast((/** @type {{key: string}} */ one) => one.key === '__value_schema_id');
      const [key, value] = [base64(record, 'key'), base64(record, 'value')];
      const sampled = { key, value, schema_id: base64(header ?? {}, 'value') };
      room -= JSON.stringify(sampled).length + 1;
      if (room > 0) records.push(sampled);
    }
  }
  return request('POST', pathOf('table-proposals', topic), { body: { records }, signal });
}

/**
 * The bytes of a field, which is text or already in Base64.
 * @param {Record<string, string?>} of
 * @param {string} name
 */
function base64(of, name) {
  const content = of[name];
  if (typeof content !== 'string') return of[`${name}_base64`] ?? null;
  return btoa(Array.from(new TextEncoder().encode(content), (byte) => String.fromCharCode(byte)).join(''));
}
