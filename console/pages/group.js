// A consumer group: why it lags, its partitions and its members.

import { html } from '../vendor/preact.js';
import { pathOf, request } from '../lib/api.js';
import { klamm } from '../lib/command.js';
import { UNKNOWN, count, duration, sum, total } from '../lib/format.js';
import { useEarlier, useResource } from '../lib/resource.js';
import { link, navigate } from '../lib/route.js';
import { denial } from '../lib/session.js';
import { Button } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { DeleteDialog, openDialog } from '../parts/dialog.js';
import { LoadState, Notice } from '../parts/notices.js';
import { Facts, Page, Section } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { text } from '../parts/text.js';
import { diagnose, knownLag, memberName } from './group/diagnosis.js';
import { groupState, lagInRecords, lagInTime } from './group/list.js';
import { ResetOffsets } from './group/reset.js';

/**
 * @import { Group, GroupPartition, Member } from '../lib/types.js'
 * @import { Column } from '../parts/table.js'
 */

/** @param {{name: string}} props */
export default function GroupPage({ name }) {
  /** @type {Resource<Group>} */
  const resource = useResource(pathOf('groups', name), 3);
  const group = resource.data;
  const earlier = useEarlier(group, 10);
  const diagnosis = group && diagnose(group, earlier);
  return html`
    <${Page} title=${name || '(empty name)'} parent="Groups" actions=${group && html`<${Actions} group=${group} />`}>
      <${LoadState} of=${resource} />
      ${diagnosis && html`
        <${Facts} of=${{
          'Lag in records': lagInRecords(group),
          'Lag in time': lagInTime(group),
          'Members': count(group.members.length),
          'Type': group.type === 'classic' ? undefined : group.type,
          'Assignor': group.assignor ? text(group.assignor) : undefined,
          'State': groupState(group),
        }} />
        <${Section} title="Diagnosis">
          <${Notice} tone=${diagnosis.tone}>${diagnosis.findings.map((finding) => html`<p>${finding}</p>`)}<//>
        <//>
        <${Section} title="Partitions">
          <${Table} caption="Partitions" columns=${partitionColumns(group)} rows=${group.partitions} />
        <//>
        <${Section} title="Members">
          <${Table} caption="Members" columns=${memberColumns(group)} rows=${group.members} empty="No members." />
        <//>
        <${Command} line=${klamm('group describe', [name])} />`}
    <//>`;
}

/** @param {{group: Group}} props */
function Actions({ group }) {
  const name = group.group;
  const remove = () => openDialog(DeleteDialog, {
    noun: 'group',
    name,
    effect: 'Its committed offsets are lost.',
    command: klamm('group delete', [name]),
    remove: () => request('DELETE', pathOf('groups', name)).then(() => navigate('#/groups')),
  });
  const inUse = group.members.length ? 'Stop the members of this group first.' : undefined;
  const noTopics = group.topics.length ? undefined : 'This group has no topics.';
  return html`
    <${Button} denied=${denial(group, 'read', 'this group') ?? inUse ?? noTopics}
      onClick=${() => openDialog(ResetOffsets, { group })}>Reset offsets<//>
    <${Button} kind="danger" denied=${denial(group, 'delete', 'this group') ?? inUse} onClick=${remove}>
      Delete group
    <//>`;
}

/**
 * @param {Group} group
 * @returns {Column<GroupPartition>[]}
 */
function partitionColumns(group) {
  const most = group.partitions.reduce((most, { lag }) => Math.max(most, lag ?? 0), 1);
  const withBar = (/** @type {number | null | undefined} */ lag) => html`
    ${count(lag)} <progress aria-hidden="true" max=${most} value=${lag ?? 0} />`;
  return [
    {
      name: 'Topic',
      sort: ({ topic }) => topic,
      cell: ({ topic }) => html`<a href=${link(['topics', topic])}>${text(topic)}</a>`,
    },
    numbers('Partition', (row) => row.partition),
    { name: 'Committed', kind: 'number', cell: committedLink },
    numbers('End', (row) => row.end),
    numbers('Lag', (row) => row.lag, withBar),
    numbers('Lag in time', (row) => row.lag_seconds, duration),
    { name: 'Member', sort: (row) => row.member, cell: ({ member }) => (member ? memberName(group, member) : UNKNOWN) },
  ];
}

/**
 * The committed offset, as a link to the next record that the group will consume.
 * @param {GroupPartition} row
 */
function committedLink({ topic, partition, committed, lag }) {
  if (committed === null || !lag) return count(committed);
  return html`
    <a href=${link(['topics', topic], { partition, from: committed })}
      aria-label="${count(committed)}: show the next record of ${topic}-${partition}">${count(committed)}</a>`;
}

/**
 * @param {Group} group
 * @returns {Column<Member>[]}
 */
function memberColumns(group) {
  const assigned = (/** @type {Member} */ { member }) => group.partitions.filter((row) => row.member === member);
  return [
    { name: 'Client', sort: (row) => row.client_id, cell: (row) => text(row.client_id) },
    { name: 'Host', sort: (row) => row.host, cell: (row) => text(row.host) },
    numbers('Partitions', (row) => assigned(row).length),
    { ...numbers('Lag', (row) => sum(assigned(row), knownLag)), cell: (row) => total(assigned(row), knownLag) },
    { name: 'Member id', kind: 'mono', cell: (row) => text(row.member) },
  ];
}
