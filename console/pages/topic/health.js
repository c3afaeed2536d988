// The health and the rate of a topic, for the list and for the topic's page.

import { plural } from '../../lib/format.js';
import { badge } from '../../parts/text.js';

/** @import { TopicBase } from '../../lib/types.js' */

/** @param {TopicBase} topic */
export function health({ without_leader, under_replicated, records }) {
  if (without_leader) return badge(`${plural(without_leader, 'partition')} without a leader`, 'bad');
  if (under_replicated) return badge(`${plural(under_replicated, 'partition')} under-replicated`, 'warn');
  // The metadata may still name a leader that hangs.
  return records === null ? badge('a leader does not answer', 'warn') : badge('healthy', 'good');
}

/**
 * Records per second between two responses; `null` if unknown.
 * @param {TopicBase} now
 * @param {TopicBase} [before]
 * @param {number} [seconds]
 */
export function rate(now, before, seconds) {
  if (now.appended == null || before?.appended == null || !seconds || now.appended < before.appended) return null;
  return (now.appended - before.appended) / seconds;
}
