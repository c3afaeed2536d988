// Translates the query in the console's address into the parameters of a search.

import { isoTime } from '../../lib/format.js';

/**
 * @typedef {Record<string, string | undefined>} Query Has `key`, `text`, `filter`, `partition`, `uncommitted` and
 *   `live`, and either `last` (a preset) or `from` and `until` (offsets or times) and `late_by`.
 * @typedef {object} Scope
 * @property {{key?: string, text?: string, filter?: string}} conditions
 * @property {{from?: string, until?: string, late_by?: string, partition?: string}} range
 * @property {string} [isolation]
 * @property {string} [order] `newest` if the search runs from the end.
 * @property {boolean} isLive
 * @property {number} tail The offsets per partition in a view of the newest records; otherwise 0.
 */

/** The most records in the page, and in one run of a search. */
export const ROWS_MAX = 500;

export const PRESETS = [
  { last: '15m', label: 'Last 15 minutes', minutes: 15 },
  { last: '1h', label: 'Last hour', minutes: 60 },
  { last: '24h', label: 'Last 24 hours', minutes: 24 * 60 },
  { last: '7d', label: 'Last 7 days', minutes: 7 * 24 * 60 },
];

/** @param {Scope['conditions']} conditions */
export function hasConditions({ key, text, filter }) {
  return Boolean(key || text || filter);
}

/** @param {string} [position] */
export function isTime(position = '') {
  return /^\d{4}-/.test(position);
}

/**
 * Without a range, conditions apply to the whole topic; a plain or live view starts with the newest records.
 * Matches come newest first, unless the range names where to begin or to end.
 * @param {Query} query
 * @param {number} partitions The number of partitions in the topic.
 * @returns {Scope}
 */
export function scopeOf({ key, text, filter, partition, last, from, until, late_by, uncommitted, live }, partitions) {
  const conditions = { key, text, filter };
  const isLive = Boolean(live);
  const preset = PRESETS.find((preset) => preset.last === last);
  if (preset) from = isoTime(Math.floor(Date.now() / 1000 - preset.minutes * 60) * 1000);
  if (isLive) until = late_by = undefined;

  const showsNewest = !from && !until && (isLive || !hasConditions(conditions));
  const share = Math.floor((ROWS_MAX - 1) / (partition ? partition.split(',').length : partitions));
  const tail = showsNewest ? Math.max(1, Math.min(50, share)) : 0;
  const range = { from: tail ? `-${tail}` : from, until, late_by, partition };
  const order = !isLive && !tail && (preset || (!from && !until)) ? 'newest' : undefined;
  return { conditions, range, isolation: uncommitted && 'read_uncommitted', order, isLive, tail };
}
