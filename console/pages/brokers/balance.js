// The dialogs that show the plan for balancing, start it and stop it.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { plural, sentence, size, sum } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { useClusterDenial } from '../../lib/session.js';
import { FormDialog } from '../../parts/dialog.js';
import { LoadState, Notice } from '../../parts/notices.js';
import { Table, numbers } from '../../parts/table.js';
import { text } from '../../parts/text.js';

/** @import { BalancePlan, Move } from '../../lib/types.js' */

const PATH = '/v1/cluster/balance';

/** A plan with this many moves may have more. */
const LISTED_MAX = 1000;

/** @type {Column<Move>[]} */
const COLUMNS = [
  { name: 'Partition', cell: (move) => move.partition },
  { name: 'From brokers', cell: (move) => move.from.join(', ') },
  { name: 'To brokers', cell: (move) => move.to.join(', ') },
  numbers('To copy', (move) => move.bytes, size),
  { name: 'Goal', cell: (move) => move.goal },
];

export function Balance() {
  /** @type {Resource<BalancePlan>} */
  const resource = useResource(PATH, 0);
  const denied = useClusterDenial('alter');
  const { moves, hints = [] } = resource.data ?? {};
  return html`
    <${FormDialog} title="Balance the cluster" action="Start balancing" kind="wide" command="klamm cluster balance"
      isReady=${!denied && !!moves?.length} onSubmit=${() => request('POST', PATH).then(() => 'Started balancing.')}>
      <${LoadState} of=${resource} />
      ${moves?.length === 0 && html`<p>No move would improve the balance.</p>`}
      ${!!moves?.length && html`
        <p>
          The plan ${moves.length < LISTED_MAX ? 'has' : 'begins with'} ${plural(moves.length, 'move')}, copying
          ${' '}${size(sum(moves, (move) => move.bytes))}.
        </p>
        <${Table} caption="Planned moves" columns=${COLUMNS} rows=${moves} />`}
      ${hints.map((hint) => html`<${Notice}>${text(sentence(hint))}<//>`)}
      ${denied && html`<${Notice}>${denied}<//>`}
    <//>`;
}

export function StopBalancing() {
  return html`
    <${FormDialog} title="Stop balancing" action="Stop balancing" command="klamm cluster balance --stop"
      onSubmit=${() => request('DELETE', PATH).then(() => 'Stopped balancing.')}>
      <p>No more moves start. Those in progress finish.</p>
    <//>`;
}
