// The table of the records that a search has found.

import { html, useMemo } from '../../vendor/preact.js';
import { exactTime, size, zone } from '../../lib/format.js';
import { openDialog } from '../../parts/dialog.js';
import { badge } from '../../parts/text.js';
import { RecordDetail } from './detail.js';
import { summary } from './payload.js';

/** @import { KafkaRecord, Topic } from '../../lib/types.js' */

/** @param {{topic: Topic, records: KafkaRecord[], scope: import('./query.js').Scope}} props */
export function Records({ topic, records, scope }) {
  const isNewestFirst = scope.isLive || scope.tail > 0 || scope.order === 'newest';
  // Progress and polls render this component often. Preact skips a view that it has seen before.
  return useMemo(() => {
    if (!records.length) return null;
    const sorted = inOrder(records);
    if (isNewestFirst) sorted.reverse();
    const caption = `Records, ${isNewestFirst ? 'newest' : 'oldest'} first`;
    const open = (/** @type {number} */ first) => openDialog(RecordDetail, { topic, records: sorted, first });
    return html`
      <div class="table">
        <table class="records">
          <caption class="unseen">${caption}</caption>
          <thead>
            <tr>
              <th scope="col" class="time" aria-sort=${isNewestFirst ? 'descending' : 'ascending'}>Time (${zone()})</th>
              <th scope="col" class="number minor partition">Partition</th>
              <th scope="col" class="number offset">Offset</th>
              <th scope="col" class="key">Key</th>
              <th scope="col">Value</th>
              <th scope="col" class="number minor size">Size</th>
            </tr>
          </thead>
          <tbody>${sorted.map((record, index) => row(record, () => open(index)))}</tbody>
        </table>
      </div>`;
  }, [records, topic.may.join()]);
}

/**
 * Sorts by time, or by offset if all records are from one partition.
 * @param {KafkaRecord[]} records
 */
function inOrder(records) {
  if (records.every(({ partition }) => partition === records[0].partition)) {
    return records.toSorted((a, b) => a.offset - b.offset);
  }
  return records.toSorted((a, b) => (
    (a.timestamp ?? 0) - (b.timestamp ?? 0) || a.partition - b.partition || a.offset - b.offset
  ));
}

/**
 * @param {KafkaRecord} record
 * @param {() => void} open
 */
function row(record, open) {
  const { partition, offset } = record;
  // The whole row is a target for the mouse, except when it selects text.
  const onClick = (/** @type {Event & {currentTarget: HTMLElement}} */ { currentTarget, target }) => {
    const button = currentTarget.querySelector('button');
    if (target !== button && String(getSelection())) return;
    button?.focus();
    open();
  };
  return html`
    <tr key="${partition}/${offset}" onClick=${onClick}>
      <td class="time">${exactTime(record.timestamp)}</td>
      <td class="number minor">${partition}</td>
      <th scope="row" class="number">
        <button class="link" aria-label="Open offset ${offset} of partition ${partition}">${offset}</button>
      </th>
      <td class="mono">${summary(record.decoded_key ?? record.key, record.key_base64)}</td>
      <td class="mono">
        ${record.archived && badge('archived')}
        ${record.problem && badge('not decoded', 'warn')}
        ${summary(record.decoded ?? record.value, record.value_base64)}
      </td>
      <td class="number minor">${size(record.value_bytes)}</td>
    </tr>`;
}
