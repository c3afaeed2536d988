// The list of topics.

import { html } from '../vendor/preact.js';
import { klamm } from '../lib/command.js';
import { count, decimal, plural, size, sum, total } from '../lib/format.js';
import { useEarlier, useResource } from '../lib/resource.js';
import { changeQuery, link, route } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Checkbox } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { openDialog } from '../parts/dialog.js';
import { LoadState } from '../parts/notices.js';
import { Page, useListFilter } from '../parts/page.js';
import { Table, compare, numbers } from '../parts/table.js';
import { badge, text } from '../parts/text.js';
import { CreateTopic } from './topic/create.js';
import { FirstSteps } from './topic/first-steps.js';
import { health, rate } from './topic/health.js';

/**
 * @import { TopicSummary } from '../lib/types.js'
 * @typedef {TopicSummary & {rate: number?}} Row
 */

/** @type {Column<Row>[]} */
const COLUMNS = [
  {
    name: 'Topic',
    sort: ({ topic }) => topic,
    cell: ({ topic, internal }) => html`
      <a href=${link(['topics', topic])}>${text(topic)}</a> ${internal && badge('internal')}`,
  },
  { name: 'Health', cell: health, sort: (row) => -(row.without_leader * 1e6 + row.under_replicated) },
  numbers('Records (about)', (row) => row.records),
  numbers('Size on disk', (row) => row.bytes, size),
  numbers('Records/s', (row) => row.rate, decimal),
  numbers('Partitions', (row) => row.partitions),
  numbers('Replicas', (row) => row.replication),
];

export default function Topics() {
  /** @type {Resource<{topics: TopicSummary[]}>} */
  const resource = useResource('/v1/topics', 3);
  const earlier = useEarlier(resource.data?.topics, 2);
  const internal = Boolean(useStore(route).query.internal);
  const [filterField, matches] = useListFilter('Filter topics');

  const before = new Map(earlier?.data.map((topic) => [topic.topic, topic]));
  const all = resource.data?.topics ?? [];
  const listed = all.filter((topic) => internal || !topic.internal);
  const rows = listed
    .filter(({ topic }) => matches(topic))
    .map((topic) => ({ ...topic, rate: rate(topic, before.get(topic.topic), earlier?.seconds) }))
    .sort((a, b) => compare(a.topic, b.topic));
  const totals = [
    (rows.length < listed.length ? `${count(rows.length)} of ` : '') + plural(listed.length, 'topic'),
    plural(sum(rows, (row) => row.partitions), 'partition'),
    total(rows, (row) => row.bytes, size),
  ];

  // Never disabled: an ACL may allow some names, which `may` on the cluster does not show.
  const create = html`<button class="primary" onClick=${() => openDialog(CreateTopic, {})}>Create topic</button>`;
  return html`
    <${Page} title="Topics" actions=${create}>
      <${LoadState} of=${resource} />
      ${all.length > 0 && html`
        <div class="row">
          ${filterField}
          <${Checkbox} label="Show internal topics" checked=${internal}
            onInput=${() => changeQuery({ internal: !internal })} />
          <small class="last">${totals.join(' · ')}</small>
        </div>`}
      ${listed.length > 0 && html`
        <${Table} caption="Topics" columns=${COLUMNS} rows=${rows} id=${(/** @type {Row} */ row) => row.topic}
          empty="No topic matches the filter." />
        <${Command} line=${klamm('topic list', [], { internal })} />`}
      ${resource.data && !listed.length && html`<${FirstSteps} />`}
    <//>`;
}
