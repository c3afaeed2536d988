// Open transactions: their table, and the sentences that name them on other pages.

import { html } from '../../vendor/preact.js';
import { queryString } from '../../lib/api.js';
import { count, duration, plural } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { link } from '../../lib/route.js';
import { LoadState, Notice } from '../../parts/notices.js';
import { Table, compare, numbers } from '../../parts/table.js';
import { text } from '../../parts/text.js';

/** @import { Transaction } from '../../lib/types.js' */

const NAMED_MAX = 3;

/** @type {Column<Transaction>[]} */
const COLUMNS = [
  { name: 'Transaction', sort: (row) => row.transactional_id, cell: nameOf },
  numbers('Open for', (row) => row.seconds, duration),
  numbers('Timeout', (row) => row.timeout_seconds, duration),
  { name: 'Partition', cell: ({ topic, partition }) => `${topic}-${partition}` },
  {
    name: 'First offset',
    kind: 'number',
    cell: ({ topic, partition, first_offset: from }) => html`
      <a href=${link(['topics', topic], { partition, from, uncommitted: true })}
        aria-label="${count(from)}: show the records of ${topic}-${partition}">${count(from)}</a>`,
  },
  numbers('Offsets held back', (row) => row.end - row.first_offset),
];

/** @param {{topic?: string}} props */
export function TransactionList({ topic }) {
  /** @type {Resource<{transactions: Transaction[], unchecked_partitions: number}>} */
  const resource = useResource(`/v1/transactions${queryString({ topic })}`);
  const { transactions, unchecked_partitions: unchecked = 0 } = resource.data ?? {};
  return html`
    <${LoadState} of=${resource} />
    ${unchecked > 0 && html`<${Notice} tone="warn">${plural(unchecked, 'partition')} could not be checked.<//>`}
    ${transactions && html`
      <small>Consumers with read_committed get nothing from the first offset of an open transaction on.</small>
      <${Table} caption="Open transactions" columns=${COLUMNS} rows=${oldestFirst(transactions)}
        empty=${unchecked ? 'None in the other partitions.' : 'None.'} />`}`;
}

/**
 * A sentence for each of the oldest transactions.
 * @param {Transaction[]} rows One for each partition of each transaction.
 */
export function openTransactions(rows) {
  const distinct = [...new Map(oldestFirst(rows).map((row) => [row.producer_id, row])).values()];
  const sentences = distinct.slice(0, NAMED_MAX).map((row) => {
    const age = row.seconds === null ? ', for an unknown time' : ` for ${duration(row.seconds)}`;
    const limit = row.seconds !== null && ` Its timeout is ${duration(row.timeout_seconds)}.`;
    return html` The transaction <b>${nameOf(row)}</b> has been open${age}.${limit}`;
  });
  return [sentences, distinct.length > NAMED_MAX && ` There are ${count(distinct.length - NAMED_MAX)} more.`];
}

/**
 * The id is unknown without the permission to describe it.
 * @param {Transaction} row
 */
function nameOf({ transactional_id, producer_id }) {
  if (transactional_id !== null) return text(transactional_id);
  return producer_id === null ? 'of an unknown producer' : `of producer ${producer_id}`;
}

/** @param {Transaction[]} rows */
function oldestFirst(rows) {
  return rows.toSorted((a, b) => compare(b.seconds, a.seconds));
}
