// How fresh the archive and the table of each topic are, its rows and errors, and the definitions for query engines.

import { html } from '../vendor/preact.js';
import { pathOf, queryString } from '../lib/api.js';
import { klamm } from '../lib/command.js';
import { UNKNOWN, atLeast, count, sum } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { link } from '../lib/route.js';
import { Button, Checkbox, Field, useFields } from '../parts/controls.js';
import { Command, Copy } from '../parts/copy.js';
import { Dialog, openDialog } from '../parts/dialog.js';
import { LoadState, Notice } from '../parts/notices.js';
import { Empty, Facts, Page } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { badge, text } from '../parts/text.js';
import { CreateTable } from './archive/create.js';
import { freshness } from './archive/freshness.js';

/**
 * @import { Archive, ArchiveTask, ArchivedPartition } from '../lib/types.js'
 * @typedef {{topic: string, partitions: ArchivedPartition[], tables: ArchiveTask[], isWhole: boolean}} Row `isWhole`
 *   is whether all brokers have answered.
 */

const ENGINES = [
  ['duckdb', 'DuckDB'],
  ['athena', 'Athena'],
  ['trino', 'Trino'],
  ['spark', 'Spark'],
  ['glue', 'Glue'],
  ['cloudformation', 'CloudFormation'],
];

/** @type {Column<Row>[]} */
const COLUMNS = [
  {
    name: 'Topic',
    sort: ({ topic }) => topic,
    cell: ({ topic }) => html`<a href=${link(['topics', topic])}>${text(topic)}</a>`,
  },
  numbers('Archived records', (row) => sum(row.partitions, ({ log, start }) => Math.max(0, log.end - start))),
  { name: 'Archive', cell: ({ partitions }) => freshness(partitions.map(({ log }) => log)) },
  { name: 'Table', cell: ({ tables }) => (tables.length ? freshness(tables) : html`<small>not enabled</small>`) },
  counted('Rows', 'rows'),
  counted('Errors', 'errors'),
  { name: 'Troubles', kind: 'wraps', cell: troubles },
  {
    name: 'Actions',
    kind: 'actions',
    cell: ({ topic, tables }) => tables.length > 0 && html`
      <button class="small" aria-label="Show DDL of ${topic}" onClick=${() => openDialog(Definition, { topic })}>
        Show DDL
      </button>`,
  },
];

export default function ArchivePage() {
  /** @type {Resource<{brokers: Archive[], unreachable: unknown[]}>} */
  const resource = useResource('/v1/archive');
  const brokers = resource.data?.brokers ?? [];
  const rows = byTopic(brokers.flatMap(({ partitions }) => partitions), !resource.data?.unreachable.length);
  const place = brokers.find(({ archive }) => archive)?.archive;
  const taken = rows.filter(({ tables }) => tables.length).map(({ topic }) => topic);
  const create = html`
    <${Button} kind="primary" onClick=${() => openDialog(CreateTable, { taken })}>Create table<//>`;
  return html`
    <${Page} title="Archive and tables" actions=${create}>
      <${LoadState} of=${resource} />
      ${brokers.map(({ broker, trouble }) => trouble && html`
        <${Notice} tone="bad"><b>Broker ${broker} cannot use the archive:</b> ${text(trouble)}<//>`)}
      ${rows.length > 0 && html`
        <${Facts} of=${{
          'Archived topics': count(rows.length),
          'Tables': count(taken.length),
          "Requests at S3's prices": `$${sum(brokers, ({ requests }) => requests.dollars_per_month).toFixed(2)} a month`,
          'Archive': text(place ?? 'none'),
        }} />
        <${Table} caption="Archived topics" columns=${COLUMNS} rows=${rows}
          id=${(/** @type {Row} */ row) => row.topic} />
        <${Command} line="klamm archive status" />`}
      ${resource.data && !rows.length && html`
        <${Empty} title="No archived topics">
          <p>
            Brokers can copy a topic to S3 or a directory, and keep it there as an Iceberg table for DuckDB, Athena and
            Trino. ${!place && 'First set klamm.archive.url on all brokers. '}To enable both for a topic:
          </p>
          <${Command} line=${klamm('table create', ['TOPIC'])} />
        <//>`}
    <//>`;
}

/**
 * @param {ArchivedPartition[]} all
 * @param {boolean} isWhole
 * @returns {Row[]}
 */
function byTopic(all, isWhole) {
  return [...Map.groupBy(all, ({ topic }) => topic)]
    .map(([topic, partitions]) => ({
      topic, partitions, isWhole, tables: partitions.flatMap(({ table }) => table ?? []),
    }))
    .sort((a, b) => (a.topic < b.topic ? -1 : 1));
}

/**
 * A column with the rows or the errors of tables.
 * @param {string} name
 * @param {'rows' | 'errors'} field
 * @returns {Column<Row>}
 */
function counted(name, field) {
  const total = (/** @type {Row} */ row) => sum(row.partitions, ({ table }) => table?.counts?.[field] ?? 0);
  const cell = (/** @type {Row} */ row) => {
    if (!row.tables.length) return UNKNOWN;
    const isComplete = row.isWhole && row.partitions.every(({ table }) => table?.counts?.is_complete);
    return atLeast(total(row), isComplete);
  };
  return { ...numbers(name, total), cell };
}

/** @param {Row} row */
function troubles(row) {
  const all = row.partitions.flatMap(({ log, table, reading }) => [log, table, reading])
    .flatMap((task) => task?.trouble ?? []);
  const shown = [...new Set(all)].slice(0, 3)
    .map((trouble) => html`<p>${badge('trouble', 'bad')} ${text(trouble)}</p>`);
  const warnings = tableWarnings(row).map((warning) => html`<p>${badge('warning', 'warn')} ${text(warning)}</p>`);
  const error = lastError(row);
  return error || shown.length || warnings.length ? [...shown, ...warnings, error] : html`<small>none</small>`;
}

/**
 * What the current table cannot apply, and the JSON fields that have no column.
 * @param {Row} row
 */
function tableWarnings({ topic, partitions }) {
  const warnings = partitions.flatMap(({ table }) => table?.current?.warnings ?? []);
  const rest = partitions.flatMap(({ table }) => table?.rest_fields ?? []).sort((a, b) => b.values - a.values);
  const fields = [...new Set(rest.map(({ field }) => field))].slice(0, 10);
  if (!fields.length) return warnings;
  return [...warnings, `${fields.join(', ')} went to the column _rest: see klamm table evolve ${topic}`];
}

/** @param {Row} row */
function lastError({ topic, partitions }) {
  const [last] = partitions
    .flatMap(({ partition, table }) => (table?.counts?.last_error ? [{ partition, ...table.counts.last_error }] : []))
    .sort((a, b) => b.timestamp - a.timestamp);
  if (!last) return undefined;
  const { partition, offset, message } = last;
  return html`
    <p>
      ${badge('last error', 'bad')} ${text(message)}${' '}
      <a href=${link(['topics', topic], { partition, from: offset, until: offset + 1 })}>
        partition ${partition}, offset ${offset}
      </a>
    </p>`;
}

/** @param {{topic: string}} props */
function Definition({ topic }) {
  const [options, bind] = useFields({ engine: 'duckdb', errors: false });
  /** @type {Resource<{definition: string}>} */
  const resource = useResource(pathOf('tables', topic) + queryString(options), 0);
  const definition = resource.data?.definition;
  return html`
    <${Dialog} title="DDL of ${topic}" kind="panel">
      <div class="stack">
        <${Field} label="Engine" options=${ENGINES} ...${bind('engine')} />
        <div class="bar">
          <${Checkbox} label="Table of the records that could not become rows" ...${bind('errors')} />
          ${definition && html`<${Copy} what="DDL" content=${definition} />`}
        </div>
        <${LoadState} of=${resource} />
        ${definition && html`
          <pre class="block" role="group" aria-label="DDL" tabindex="0">${text(definition, true)}</pre>`}
        <${Command} line=${klamm('table ddl', [topic], options)} />
      </div>
    <//>`;
}
