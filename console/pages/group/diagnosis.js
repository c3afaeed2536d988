// Explains in sentences why a consumer group lags.

import { html } from '../../vendor/preact.js';
import { count, decimal, duration, plural, sum } from '../../lib/format.js';
import { link } from '../../lib/route.js';
import { text } from '../../parts/text.js';
import { isRebalancing, lagInTime } from './list.js';
import { openTransactions } from './transactions.js';

/**
 * @import { View } from '../../vendor/preact.js'
 * @import { Group, GroupPartition } from '../../lib/types.js'
 * @typedef {{data: Group, seconds: number}} Earlier
 * @typedef {{topic: string, partition: number}} Place
 */

/** Consumers commit every 5 seconds by default, so shorter times show no trend, and a smaller lag is normal. */
const SETTLED_SECONDS = 10;

/** A transaction that has been open for less time is not worth a warning. */
const BRIEF_SECONDS = 3;

/** The share of the lag from which one partition stands out. */
const SKEWED_SHARE = 0.6;

/**
 * @param {Group} group
 * @param {Earlier} [earlier]
 * @returns {{tone: string, findings: View[]}}
 */
export function diagnose(group, earlier) {
  const lag = sum(group.partitions, (row) => row.lag);
  // Consumers are not to blame for the part of the lag that they cannot read.
  const isSlow = group.partitions.some((row) => (
    row.lag && !row.waits_for_transaction && (row.lag_seconds ?? Infinity) > SETTLED_SECONDS
  ));
  const causes = [
    transactions(group),
    membership(group, lag),
    lostRecords(group),
    beyondEnd(group),
    unknownLag(group),
    isSlow && skew(group, lag),
  ];
  const findings = [headline(group, lag), ...causes, idleMembers(group), isSlow && trend(group, lag, earlier)];
  return { tone: isSlow || causes.some(Boolean) ? 'warn' : 'good', findings: findings.filter(Boolean) };
}

/**
 * A member as people know it: by its client id and host.
 * @param {Group} group
 * @param {string} id
 */
export function memberName(group, id) {
  const member = group.members.find(({ member }) => member === id);
  return member ? html`${text(member.client_id || id)} on ${text(member.host.replace(/^\//, ''))}` : text(id);
}

/**
 * @param {Group} group
 * @param {number} lag
 */
function headline(group, lag) {
  if (!group.partitions.length) return 'The group has no partitions or offsets in topics that you may see.';
  if (!lag) return group.lag === 0 && !beyondEnd(group) && html`<b>The group has consumed everything.</b>`;
  const age = !!(group.lag_seconds ?? group.lag_seconds_at_least) && ` The oldest of them is ${lagInTime(group)} old.`;
  return html`<b>The group is ${group.lag === null && 'at least '}${plural(lag, 'record')} behind.</b>${age}`;
}

/**
 * @param {Group} group
 * @param {number} lag
 */
function membership(group, lag) {
  if (isRebalancing(group)) {
    return 'The group is rebalancing, which pauses consumption. If this repeats, look for members that restart or '
      + 'exceed max.poll.interval.ms.';
  }
  if (!lag) return null;
  if (!group.members.length) return 'The group has no members. Check whether its consumers are running.';
  const orphans = group.partitions.filter((row) => row.lag && !row.member);
  return orphans.length > 0 && `No member is assigned to ${names(orphans)}.`;
}

/**
 * Consumers of a busy transactional topic always wait for a moment, so only longer waits are named.
 * @param {Group} group
 */
function transactions({ partitions, transactions }) {
  const waiting = new Set(partitions.filter((row) => row.waits_for_transaction).map(nameOf));
  const open = transactions.filter((row) => waiting.has(nameOf(row)) && (row.seconds ?? Infinity) >= BRIEF_SECONDS);
  const held = [...new Map(open.map((row) => [nameOf(row), row])).values()];
  return open.length > 0 && html`
    The group has consumed everything before an open transaction in ${names(held)}. With read_committed, it cannot
    continue until that ends.${openTransactions(open)}`;
}

/** @param {Group} group */
function lostRecords({ partitions }) {
  const skipped = (/** @type {GroupPartition} */ row) => Math.max(0, (row.begin ?? 0) - (row.committed ?? Infinity));
  const overtaken = partitions.filter(skipped);
  return overtaken.length > 0 && `The committed offset is before the begin of the log in ${names(overtaken)}: about `
    + `${plural(sum(overtaken, skipped), 'record')} expired unread. Consumers continue as auto.offset.reset says.`;
}

/** @param {Group} group */
function beyondEnd({ partitions }) {
  const ahead = partitions.filter(({ committed, end }) => (committed ?? 0) > (end ?? Infinity));
  return ahead.length > 0 && `The committed offset is beyond the end of the log in ${names(ahead)}. Consumers that `
    + 'start now follow auto.offset.reset, and later ones skip the records up to that offset.';
}

/** @param {Group} group */
function unknownLag({ partitions }) {
  const unknown = partitions.filter((row) => knownLag(row) === null);
  const reason = unknown.every((row) => row.committed === null) ? 'nothing is committed' : 'offsets are unavailable';
  return unknown.length > 0 && `The lag of ${names(unknown)} is unknown, because ${reason}.`;
}

/**
 * @param {Group} group
 * @param {number} total
 */
function skew(group, total) {
  const worst = group.partitions.find((row) => !row.waits_for_transaction && (row.lag ?? 0) >= total * SKEWED_SHARE);
  if (!worst || group.partitions.length < 2) return null;
  const { topic, partition, committed, member, lag } = worst;
  const known = group.lag === null ? 'known ' : '';
  const share = `Partition ${topic}-${partition} holds ${count((100 * (lag ?? 0)) / total)} % of the ${known}lag. `;
  const owner = member && html`It is assigned to ${memberName(group, member)}, which may be slow or stuck. `;
  const next = link(['topics', topic], { partition, from: committed });
  return html`${share}${owner}<a href=${next}>Show its next record</a>`;
}

/** @param {Group} group */
function idleMembers(group) {
  const busy = new Set(group.partitions.map(({ member }) => member));
  const idle = group.members.filter(({ member }) => !busy.has(member)).length;
  return idle > 0 && group.kind === 'consumer' && !isRebalancing(group)
    && `${plural(idle, 'member')} ${idle === 1 ? 'is' : 'are'} idle, without a partition. More members will not help.`;
}

/**
 * @param {Group} group
 * @param {number} lag
 * @param {Earlier} [earlier]
 */
function trend(group, lag, earlier) {
  // A partition whose lag was known only once would look like a trend.
  const known = (/** @type {Group} */ one) => one.partitions.filter((row) => row.lag !== null).map(nameOf).join();
  const isComparable = earlier && earlier.seconds >= SETTLED_SECONDS && known(earlier.data) === known(group);
  if (!isComparable) return 'Measuring whether the lag grows or shrinks…';
  const { data: { partitions }, seconds } = earlier;
  const growth = (lag - sum(partitions, (row) => row.lag)) / seconds;
  const committed = (/** @type {GroupPartition[]} */ rows) => sum(rows, (row) => row.committed);
  const isStuck = committed(partitions) === committed(group.partitions);
  const stuck = isStuck ? ` No offset has advanced in the last ${duration(seconds)}.` : '';
  if (growth > 0) return `The lag is growing by ${decimal(growth)} records per second.${stuck}`;
  if (growth === 0) return `The lag is not changing.${stuck}`;
  return `The lag is shrinking by ${decimal(-growth)} records per second, and will be gone in about `
    + `${duration(lag / -growth)}.`;
}

/**
 * The lag in a partition; `null` if it is unknown. An empty one needs no committed offset.
 * @param {GroupPartition} row
 */
export function knownLag({ lag, begin, end }) {
  return lag ?? (end !== null && end === begin ? 0 : null);
}

/** @param {Place} place */
function nameOf({ topic, partition }) {
  return `${topic}-${partition}`;
}

/** @param {Place[]} rows */
function names(rows) {
  const first = rows.slice(0, 3).map(nameOf).join(', ');
  return rows.length > 3 ? `${first} and ${count(rows.length - 3)} more` : first;
}
