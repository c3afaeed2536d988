// The first page: what needs attention, and the health, traffic, lag and archive of the cluster.

import { html } from '../vendor/preact.js';
import { atLeast, count, decimal, duration, perSecond, plural, size, sum, total } from '../lib/format.js';
import { useEarlier, useResource } from '../lib/resource.js';
import { link } from '../lib/route.js';
import { Command } from '../parts/copy.js';
import { openDialog } from '../parts/dialog.js';
import { LoadState } from '../parts/notices.js';
import { Facts, Page } from '../parts/page.js';
import { Table, compare, numbers } from '../parts/table.js';
import { badge, text } from '../parts/text.js';
import { freshness } from './archive/freshness.js';
import { GROUP_AND_LAG } from './group/list.js';
import { Attention } from './overview/attention.js';
import { CreateTopic } from './topic/create.js';
import { FirstSteps } from './topic/first-steps.js';
import { rate } from './topic/health.js';

/**
 * @import { View } from '../vendor/preact.js'
 * @import { Resource } from '../lib/resource.js'
 * @import { Archive, Cluster, GroupSummary, TopicSummary, Unreachable } from '../lib/types.js'
 */

/** The length of the lists of topics and groups. */
const TOP_ROWS = 5;

/** @type {Column<TopicSummary & {rate: number?}>[]} */
const TOPIC_COLUMNS = [
  { name: 'Topic', cell: ({ topic }) => html`<a href=${link(['topics', topic])}>${text(topic)}</a>` },
  numbers('Records/s', (row) => row.rate, decimal),
  numbers('Size on disk', (row) => row.bytes, size),
];

export default function Overview() {
  /** @type {Resource<{topics: TopicSummary[]}>} */
  const topics = useResource('/v1/topics', 3);
  const isEmpty = topics.data?.topics.every(({ internal }) => internal);
  const create = html`<button class="primary" onClick=${() => openDialog(CreateTopic, {})}>Create topic</button>`;
  // Every user may list topics, so this request shows whether to sign in. The others wait for it.
  const isSignedOut = topics.error?.status === 401;
  return html`
    <${Page} title="Overview" actions=${isEmpty && create}>
      ${isEmpty && html`<${FirstSteps} />`}
      ${isSignedOut || !(topics.data || topics.error)
        ? html`<${LoadState} of=${topics} />`
        : html`<${Summary} topics=${topics} />`}
    <//>`;
}

/** @param {{topics: Resource<{topics: TopicSummary[]}>}} props */
function Summary({ topics }) {
  const resources = {
    brokers: useResource('/v1/cluster'),
    topics,
    // The lag in time costs the brokers a read in each partition of each group.
    groups: useResource('/v1/groups', 10),
    archive: useResource('/v1/archive', 10),
    mirrors: useResource('/v1/mirrors', 10),
    push: useResource('/v1/push', 10),
  };
  return html`
    <${Attention} resources=${resources} />
    <div class="cards overview">
      <${Card} title="Health" page="brokers" of=${resources.brokers} content=${Health} />
      <${Card} title="Archive" page="archive" of=${resources.archive} content=${ArchiveState} />
      <${Card} title="Traffic" page="topics" of=${topics} content=${Traffic} />
      <${Card} title="Consumer lag" page="groups" of=${resources.groups} content=${Lag} />
    </div>
    <${Command} line="klamm cluster status" />`;
}

/** @param {{title: string, page: string, of: Resource<object>, content: (data: any) => View}} props */
function Card({ title, page, of: { data, error }, content }) {
  return html`
    <section class="card stack" aria-label=${title}>
      <div class="bar"><h2>${title}</h2><small><a href=${link([page])}>Go to ${page}</a></small></div>
      ${error?.status === 403
        ? html`<small>You have no permission to see this.</small>`
        : html`<${LoadState} of=${{ data: data && {}, error }} />`}
      ${data && html`<${content} ...${data} />`}
    </section>`;
}

/** @param {Cluster} cluster */
function Health({ brokers, well, reasons }) {
  const usedPercents = brokers.flatMap(({ total_bytes, free_bytes }) => (
    total_bytes && free_bytes != null ? [100 * (1 - free_bytes / total_bytes)] : []
  ));
  return html`
    <${Facts} of=${{
      'Cluster': well ? badge('healthy', 'good') : badge(plural(reasons.length, 'problem'), 'warn'),
      'Brokers ready': `${count(brokers.filter(({ state }) => state === 'ready').length)} of ${count(brokers.length)}`,
      'Fullest disk': usedPercents.length ? `${count(Math.max(...usedPercents))} %` : undefined,
      'Average in': total(brokers, (broker) => broker.in_bytes_per_second, perSecond),
      'Average out': total(brokers, (broker) => broker.out_bytes_per_second, perSecond),
    }} />`;
}

/** @param {{brokers: Archive[], unreachable: Unreachable[]}} props */
function ArchiveState({ brokers, unreachable }) {
  const partitions = brokers.flatMap((broker) => broker.partitions);
  const tables = partitions.flatMap(({ table }) => table ?? []);
  const scope = unreachable.length > 0 && html`<small>This covers only the brokers that respond.</small>`;
  if (!partitions.length) return html`<small>No topic is being archived.</small>${scope}`;
  return html`
    <${Facts} of=${{
      'Archived topics': count(new Set(partitions.map(({ topic }) => topic)).size),
      'Records': freshness(partitions.map(({ log }) => log)),
      'Tables': tables.length ? freshness(tables) : 'none',
    }} />
    ${scope}`;
}

/** @param {{topics: TopicSummary[]}} props */
function Traffic({ topics }) {
  const earlier = useEarlier(topics, 2);
  const before = new Map(earlier?.data.map((topic) => [topic.topic, topic]));
  const rows = topics
    .filter(({ internal }) => !internal)
    .map((topic) => ({ ...topic, rate: rate(topic, before.get(topic.topic), earlier?.seconds) }))
    .sort((a, b) => (b.rate ?? 0) - (a.rate ?? 0) || (b.bytes ?? 0) - (a.bytes ?? 0) || compare(a.topic, b.topic));
  return html`
    <${Facts} of=${{
      'Topics': count(rows.length),
      'Records/s': total(rows, (row) => row.rate, decimal),
      'Size on disk': total(rows, (row) => row.bytes, size),
    }} />
    ${rows.length > 0 && html`
      <${Table} caption="Busiest topics" columns=${TOPIC_COLUMNS} rows=${rows.slice(0, TOP_ROWS)}
        id=${(/** @type {TopicSummary} */ row) => row.topic} />`}`;
}

/** @param {{groups: GroupSummary[], unreachable: Unreachable[]}} props */
function Lag({ groups, unreachable }) {
  const isComplete = !unreachable.length;
  const hasAll = (/** @type {'lag' | 'lag_seconds'} */ field) => isComplete && groups.every((row) => row[field] !== null);
  const seconds = (/** @type {GroupSummary | undefined} */ group) => group?.lag_seconds_at_least ?? 0;
  const records = (/** @type {GroupSummary} */ group) => group.lag_at_least ?? 0;
  const rows = groups.toSorted((a, b) => seconds(b) - seconds(a) || records(b) - records(a) || compare(a.group, b.group));
  return html`
    <${Facts} of=${{
      'Groups': atLeast(groups.length, isComplete),
      'Unread records': atLeast(sum(groups, records), hasAll('lag')),
      'Longest lag': atLeast(seconds(rows[0]), hasAll('lag_seconds'), duration),
    }} />
    ${rows.length > 0 && html`
      <${Table} caption="Groups with the longest lag" columns=${GROUP_AND_LAG} rows=${rows.slice(0, TOP_ROWS)}
        id=${(/** @type {GroupSummary} */ row) => row.group} />`}`;
}
