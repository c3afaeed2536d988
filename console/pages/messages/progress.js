// Says how far a search is and why it has ended. Only a finished search reports that there are no records.

import { html } from '../../vendor/preact.js';
import { count, plural, sum } from '../../lib/format.js';
import { changeQuery, navigate } from '../../lib/route.js';
import { Failure, Notice } from '../../parts/notices.js';
import { text } from '../../parts/text.js';
import { openTransactions } from '../group/transactions.js';
import { hasConditions } from './query.js';

/**
 * @import { Search, SearchState } from './search.js'
 * @import { Topic } from '../../lib/types.js'
 */

/** The label of the button in each phase. */
const ACTIONS = {
  running: 'Stop',
  waiting: 'Stop',
  hidden: 'Resume',
  stopped: 'Resume',
  failed: 'Try again',
  incomplete: 'Try again',
  limit: 'Continue',
  bytes: 'Continue',
  finished: 'Refresh',
};

/** @param {{search: Search, state: SearchState, topic: Topic, children: unknown}} props */
export function Progress({ search, state, topic, children }) {
  const { phase, plan, found, searched, records, problems, held } = state;
  const { isLive, tail } = search.scope;
  const isRunning = phase === 'running';
  const showsShare = plan && !isLive && !tail;
  const archived = sum(topic.partitions, (row) => Math.max(0, (row.local_begin ?? 0) - (row.begin ?? Infinity)));

  function act() {
    if (ACTIONS[phase] === 'Stop') search.stop();
    else if (phase === 'finished') navigate(location.hash);
    else search.resume();
  }

  // Screen readers hear only the status. The figures beside it change several times a second.
  const figures = [
    isRunning && `${count(found)} found`,
    showsShare && `${count(searched)} of ${plural(plan.total, 'offset')} searched`,
    tail > 0 && found > 0 && !isLive && `up to ${tail} per partition`,
    tail > 0 && archived > 0 && `about ${count(archived)} are only in the archive`,
    state.deleted > 0 && `${plural(state.deleted, 'offset')} had been deleted`,
    state.hasSkipped && 'records came too fast, and some were skipped',
    found > records.length && `showing the ${count(records.length)} that were found last`,
  ];
  return html`
    <div class="row">
      <b role="status" class=${isLive && isRunning ? 'live' : ''}>${status(search, state)}</b>
      <button class=${['running', 'waiting', 'finished'].includes(phase) ? 'small' : 'small primary'} onClick=${act}>
        ${ACTIONS[phase]}
      </button>
      ${showsShare && phase !== 'finished' && html`
        <progress aria-label="Search progress" max=${plan.total || 1} value=${searched} />`}
      <small>${figures.filter(Boolean).join(' · ')}</small>
      <div class="row last">${children}</div>
    </div>
    ${!!plan?.archived && html`
      <${Notice} role="status">
        This search covers about ${plural(plan.archived, 'record')} that only the archive has. That takes
        about ${plural(plan.archive_requests, 'request')} to the store, or more if its objects are small.
      <//>`}
    ${!!held?.offsets && html`
      <${Notice} tone="warn" role="status">
        <b>Not searched: ${plural(held.offsets, 'offset')} behind an open transaction.</b>
        ${openTransactions(held.transactions)}${' '}
        <button class="small" onClick=${() => changeQuery({ uncommitted: true })}>Show uncommitted records</button>
      <//>`}
    ${state.undecoded > 0 && html`
      <${Notice} tone="warn" role="status">
        <b>About ${plural(state.undecoded, 'record')} could not be decoded, and might match.</b> A search without
        conditions marks them, and says why.
      <//>`}
    ${problems.length > 0 && html`
      <${Notice} tone="warn" role="status">
        ${problems.slice(0, 5).map(({ partition, broker, error }) => html`
          <p>
            <b>Partition ${partition}${broker != null && ` on broker ${broker}`} cannot be read:</b> ${text(error)}
          </p>`)}
        ${problems.length > 5 && html`<p>The same goes for ${plural(problems.length - 5, 'other partition')}.</p>`}
      <//>`}
    <${Failure} error=${state.error} />`;
}

/**
 * @param {Search} search
 * @param {SearchState} state
 */
function status({ scope }, { phase, found, plan, held, undecoded }) {
  const records = plural(found, 'record');
  switch (phase) {
    case 'running': return scope.isLive ? 'Live: waiting for new records' : 'Searching…';
    case 'waiting': return 'Interrupted: the live view continues as soon as it can';
    case 'hidden': return 'Paused while the tab is hidden';
    case 'stopped': return `Stopped: ${records} so far`;
    case 'failed': return `Failed: ${records} so far`;
    case 'limit': return `Paused after ${records}`;
    case 'bytes': return `Paused after reading 1 GiB: ${records} so far`;
    case 'incomplete': return `Incomplete: ${records} in the partitions that could be read`;
  }
  if (held?.offsets) return `Finished up to an open transaction: ${records} found`;
  if (found) return scope.tail ? `Newest ${records}` : `Finished: ${records} found`;
  if (undecoded) return 'Finished: no match among the records that could be decoded';
  if (hasConditions(scope.conditions)) return 'Finished: no records match';
  if (!scope.tail) return 'Finished: no records in this range';
  return plan?.total ? 'No records among the newest offsets' : 'No records';
}
