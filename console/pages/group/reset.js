// The dialog that moves the offsets of a group. It first shows the result, and commits it in a second step.

import { html, useState } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { isoTime, plural, sum, zone } from '../../lib/format.js';
import { Field, useFields } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';
import { Notice } from '../../parts/notices.js';
import { Table, numbers } from '../../parts/table.js';

/** @import { Group, Reset } from '../../lib/types.js' */

const TARGETS = [['beginning', 'Beginning'], ['end', 'End'], ['time', 'A time'], ['offset', 'An offset']];

/** @type {Column<Reset>[]} */
const COLUMNS = [
  { name: 'Partition', cell: ({ topic, partition }) => `${topic}-${partition}` },
  numbers('Committed', (row) => row.committed),
  numbers('New offset', (row) => row.new),
  numbers('Lag afterwards', (row) => row.end - row.new),
];

/** @param {{group: Group}} props */
export function ResetOffsets({ group }) {
  const [fields, bind] = useFields({
    topic: group.topics.length === 1 ? group.topics[0] : '',
    partitions: '',
    target: 'beginning',
    time: '',
    offset: '',
  });
  const [preview, setPreview] = useState(/** @type {{of: object, rows: Reset[]}?} */ (null));
  // Any edit replaces `fields`, and so needs a new preview.
  const rows = preview?.of === fields ? preview.rows : null;
  const execute = rows !== null;
  const { topic, target } = fields;
  const partitions = fields.partitions.replaceAll(' ', '');
  const topics = topic ? [partitions ? `${topic}:${partitions}` : topic] : group.topics;
  const to = { time: isoTime(fields.time), offset: fields.offset }[target] ?? target;

  async function submit() {
    const reset = await request('POST', pathOf('groups', group.group, '/reset'), { body: { topics, to, execute } });
    if (execute) return `Reset the offsets of ${plural(reset.partitions.length, 'partition')}.`;
    return setPreview({ of: fields, rows: reset.partitions });
  }

  return html`
    <${FormDialog} title="Reset offsets" action=${execute ? 'Reset offsets' : 'Preview'} kind="wide" onSubmit=${submit}
      isDangerous=${execute} command=${klamm('group reset', [group.group], { topic: topics, to, execute })}>
      <div class="fields">
        <${Field} label="Topic" options=${[['', 'All topics of the group'], ...group.topics]} ...${bind('topic')} />
        ${topic && html`<${Field} label="Partitions" placeholder="All, or such as 0,2" ...${bind('partitions')} />`}
      </div>
      <div class="fields">
        <${Field} label="Move to" options=${TARGETS} ...${bind('target')} />
        ${target === 'time' && html`
          <${Field} label="Time (${zone()})" type="datetime-local" step="1" required ...${bind('time')} />`}
        ${target === 'offset' && html`<${Field} label="Offset" type="number" min="0" required ...${bind('offset')} />`}
      </div>
      ${rows && html`
        <${Notice} role="status">${effect(rows)}<//>
        <${Table} caption="Preview" columns=${COLUMNS} rows=${rows} />`}
    <//>`;
}

/** @param {Reset[]} rows */
function effect(rows) {
  const moved = (/** @type {number} */ sign) => (
    plural(sum(rows, (row) => Math.max(0, sign * (row.new - (row.committed ?? row.new)))), 'record')
  );
  const fresh = rows.filter((row) => row.committed === null).length;
  const more = fresh ? ` That does not count ${plural(fresh, 'partition')} without a committed offset.` : '';
  return `Nothing has changed yet. The group would read ${moved(-1)} again, and skip ${moved(1)}.${more}`;
}
