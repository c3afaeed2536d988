// The table of consumer groups, for the whole cluster or for one topic.

import { html } from '../../vendor/preact.js';
import { queryString } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { atLeast, duration } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { link } from '../../lib/route.js';
import { Command } from '../../parts/copy.js';
import { LoadState } from '../../parts/notices.js';
import { Empty, useListFilter } from '../../parts/page.js';
import { Table, compare, numbers } from '../../parts/table.js';
import { badge, text } from '../../parts/text.js';

/** @import { GroupBase, GroupSummary } from '../../lib/types.js' */

const TOPICS_SHOWN = 3;

/** @type {Column<GroupSummary>[]} */
export const GROUP_AND_LAG = [
  {
    name: 'Group',
    sort: ({ group }) => group,
    cell: ({ group }) => html`<a href=${link(['groups', group])}>${text(group || '(empty name)')}</a>`,
  },
  { name: 'Lag in records', kind: 'number', sort: (row) => row.lag_at_least, cell: lagInRecords },
  { name: 'Lag in time', kind: 'number', sort: (row) => row.lag_seconds_at_least, cell: lagInTime },
];

/** @type {Column<GroupSummary>[]} */
const COLUMNS = [
  ...GROUP_AND_LAG,
  { name: 'State', sort: ({ state }) => state, cell: groupState },
  numbers('Members', (row) => row.members),
  {
    name: 'Topics',
    kind: 'wraps',
    cell: ({ topics }) => html`
      ${topics.slice(0, TOPICS_SHOWN).map((topic, index) => html`
        ${index > 0 && ', '}<a href=${link(['topics', topic])}>${text(topic)}</a>`)}
      ${topics.length > TOPICS_SHOWN && ` and ${topics.length - TOPICS_SHOWN} more`}`,
  },
];

/** @param {GroupBase} group */
export function lagInRecords({ lag, lag_at_least }) {
  return atLeast(lag_at_least, lag !== null);
}

/** @param {GroupBase} group */
export function lagInTime({ lag_seconds, lag_seconds_at_least }) {
  return atLeast(lag_seconds_at_least, lag_seconds !== null, duration);
}

/** @param {GroupBase} group */
export function isRebalancing({ state }) {
  return /Rebalance|Assigning|Reconciling/.test(state);
}

/** @param {GroupBase} group */
export function groupState(group) {
  if (isRebalancing(group)) return badge('rebalancing', 'warn');
  return badge(group.state.toLowerCase(), group.state === 'Stable' ? 'good' : 'plain');
}

/** @param {{topic?: string}} props */
export function GroupList({ topic }) {
  /** @type {Resource<{groups: GroupSummary[], unreachable: unknown[]}>} */
  const resource = useResource(`/v1/groups${queryString({ topic })}`);
  const [filterField, matches] = useListFilter('Filter groups');
  const groups = resource.data?.groups;
  const rows = groups?.filter((row) => matches(row.group, ...row.topics)).sort((a, b) => compare(a.group, b.group));
  return html`
    <${LoadState} of=${resource} />
    ${groups?.length === 0 && html`
      <${Empty} title="No consumer groups${resource.data?.unreachable.length ? ' on the brokers that respond' : ''}">
        <p>A group appears here when a consumer joins it or commits offsets, if you may describe it. To start one:</p>
        <${Command} line=${klamm('consume', [topic ?? 'TOPIC'], { group: 'my-group' })} />
      <//>`}
    ${!!groups?.length && html`
      <div class="row">
        ${filterField}
        <small class="last">Lag in time is the age of the oldest record that a group has not consumed.</small>
      </div>
      <${Table} caption="Consumer groups" columns=${COLUMNS} rows=${rows} empty="No group matches the filter."
        id=${(/** @type {GroupSummary} */ row) => row.group} />
      <${Command} line="klamm group list" />`}`;
}
