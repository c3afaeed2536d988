// The partitions of a topic, and the dialog that adds some.

import { html } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { UNKNOWN, plural, size } from '../../lib/format.js';
import { link } from '../../lib/route.js';
import { denial } from '../../lib/session.js';
import { Button, Field, useFields } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { FormDialog, openDialog } from '../../parts/dialog.js';
import { Table, numbers } from '../../parts/table.js';
import { badge } from '../../parts/text.js';

/** @import { Partition, Topic } from '../../lib/types.js' */

/** @param {{topic: Topic}} props */
export function Partitions({ topic }) {
  /** @type {Column<Partition>[]} */
  const columns = [
    {
      name: 'Partition',
      sort: ({ partition }) => partition,
      cell: ({ partition }) => html`<a href=${link(['topics', topic.topic], { partition })}>Partition ${partition}</a>`,
    },
    { name: 'Leader', sort: ({ leader }) => leader, cell: ({ leader }) => leader ?? badge('none', 'bad') },
    { name: 'Replicas', cell: ({ replicas }) => replicas.join(', ') },
    { name: 'In sync', cell: inSync },
    numbers('Begin', (row) => row.begin),
    numbers('On disk from', (row) => row.local_begin),
    numbers('End', (row) => row.end),
    numbers('Size on disk', (row) => row.bytes, size),
  ];
  return html`
    <div class="bar">
      <small>Offsets between "Begin" and "On disk from" are only in the archive.</small>
      <${Button} denied=${denial(topic, 'alter', 'this topic')} onClick=${() => openDialog(AddPartitions, { topic })}>
        Add partitions
      <//>
    </div>
    <${Table} caption="Partitions" columns=${columns} rows=${topic.partitions} />
    <${Command} line=${klamm('topic describe', [topic.topic])} />`;
}

/** @param {Partition} partition */
function inSync({ leader, replicas, isr }) {
  if (leader === null) return UNKNOWN;
  const missing = replicas.filter((replica) => !isr.includes(replica));
  return missing.length ? badge(`not on broker ${missing.join(', ')}`, 'warn') : badge('all', 'good');
}

/** @param {{topic: Topic}} props */
function AddPartitions({ topic: { topic, partitions } }) {
  const [{ total }, bind] = useFields({ total: String(partitions.length + 1) });
  async function add() {
    await request('PUT', pathOf('topics', topic, '/partitions'), { body: { partitions: Number(total) } });
    return `${topic} now has ${total} partitions.`;
  }
  return html`
    <${FormDialog} title="Add partitions" action="Add partitions" onSubmit=${add}
      command=${klamm('topic partitions', [topic, total])}>
      <p>
        The topic has ${plural(partitions.length, 'partition')}. With more, most keys map to another partition than
        before. Partitions cannot be removed.
      </p>
      <${Field} label="New total" type="number" min=${partitions.length + 1} required ...${bind('total')} />
    <//>`;
}
