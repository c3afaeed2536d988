// How far the archive or the tables are behind, for their page and for the overview.

import { html } from '../../vendor/preact.js';
import { duration, size, sum } from '../../lib/format.js';
import { badge } from '../../parts/text.js';

/** @import { ArchiveTask } from '../../lib/types.js' */

/** @param {ArchiveTask[]} tasks */
export function freshness(tasks) {
  const backlog = sum(tasks, (task) => task.backlog_bytes);
  if (!backlog) return badge('up to date', 'good');
  const waits = Math.max(...tasks.map((task) => task.waits_ms));
  return html`${duration(waits / 1000)} behind <small>${size(backlog)}</small>`;
}
