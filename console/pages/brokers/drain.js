// The dialogs that drain a broker, and give it its full duty back.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { Checkbox, Field, useFields } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';

const DUTIES = [
  ['drains', 'Move all its replicas to other brokers'],
  ['follows', 'Move only its leaderships, as before a restart'],
  ['nothing_new', 'Move nothing, but give it no new replicas'],
  ['leaves', 'Move everything, then remove it from the cluster'],
];

/** @param {{broker: number}} props */
export function Drain({ broker }) {
  const [{ duty, reason, fewerRacks, typed }, bind] = useFields({
    duty: 'drains',
    reason: '',
    fewerRacks: false,
    typed: '',
  });
  const removes = duty === 'leaves';
  const options = { leaders: duty === 'follows', new: duty === 'nothing_new', remove: removes };
  const body = { duty, reason: reason || undefined, fewer_racks: fewerRacks };
  return html`
    <${FormDialog} title="Drain broker ${broker}" action="Drain" isDangerous=${removes}
      isReady=${!removes || typed === String(broker)}
      command=${klamm('cluster drain', [broker], { ...options, 'fewer-racks': fewerRacks, reason })}
      onSubmit=${() => setDuty(broker, body).then(() => `Started to drain broker ${broker}.`)}>
      <${Field} label="Extent" options=${DUTIES} ...${bind('duty')} />
      <${Field} label="Reason" hint="An optional note for other operators." ...${bind('reason')} />
      <${Checkbox} label="Drain even if partitions end up in fewer racks" ...${bind('fewerRacks')} />
      ${removes && html`
        <${Field} label="Type its id to confirm" hint="A removed broker cannot return." ...${bind('typed')} />`}
    <//>`;
}

/** @param {{broker: number}} props */
export function Undrain({ broker }) {
  return html`
    <${FormDialog} title="Undrain broker ${broker}" action="Undrain" command=${klamm('cluster undrain', [broker])}
      onSubmit=${() => setDuty(broker, { duty: 'full' }).then(() => `Broker ${broker} has its full duty again.`)}>
      <p>The broker takes replicas and leaderships again. Unfinished moves are cancelled, and finished ones stay.</p>
    <//>`;
}

/**
 * @param {number} broker
 * @param {object} body
 */
function setDuty(broker, body) {
  return request('PUT', `/v1/cluster/brokers/${broker}/duty`, { body });
}
