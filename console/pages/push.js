// The subscriptions that deliver records to web services and functions.

import { html } from '../vendor/preact.js';
import { pathOf, request } from '../lib/api.js';
import { klamm } from '../lib/command.js';
import { duration } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { link } from '../lib/route.js';
import { useClusterDenial } from '../lib/session.js';
import { Button } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { FormDialog, openDialog } from '../parts/dialog.js';
import { LoadState } from '../parts/notices.js';
import { Empty, Page } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { badge, text } from '../parts/text.js';
import { CreateSubscription } from './push/create.js';

/** @import { Subscription } from '../lib/types.js' */

const CHANGES = {
  pause: { label: 'Pause', done: 'Paused', effect: 'Deliveries stop, and can be resumed later.' },
  resume: { label: 'Resume', done: 'Resumed', effect: 'Deliveries continue where they have stopped.' },
  redrive: { label: 'Redrive', done: 'Started a redrive of', effect: 'Its dead letters are delivered again.' },
  delete: { label: 'Delete', done: 'Deleted', effect: 'Deliveries end. Its consumer group keeps the position.' },
};

/** @type {Record<string, 'good' | 'bad'>} */
const TONES = { running: 'good', failing: 'bad' };

export default function Push() {
  /** @type {Resource<{subscriptions: Subscription[]}>} */
  const resource = useResource('/v1/push', 2);
  const denied = useClusterDenial('alter');
  const subscriptions = resource.data?.subscriptions;
  const create = html`
    <${Button} kind="primary" denied=${denied} onClick=${() => openDialog(CreateSubscription, {})}>
      Create subscription
    <//>`;
  return html`
    <${Page} title="Push" actions=${create}>
      <${LoadState} of=${resource} />
      ${subscriptions?.length === 0 && html`
        <${Empty} title="No subscriptions">
          <p>A subscription sends the records of a topic to a web service or a Lambda function, each key in order.</p>
        <//>`}
      ${!!subscriptions?.length && html`
        <${Table} caption="Subscriptions" columns=${columns(denied)} rows=${subscriptions}
          id=${(/** @type {Subscription} */ row) => row.name} />`}
      <${Command} line="klamm push status" />
    <//>`;
}

/**
 * @param {string} [denied]
 * @returns {Column<Subscription>[]}
 */
function columns(denied) {
  const topic = (/** @type {string} */ name) => html`<a href=${link(['topics', name])}>${text(name)}</a>`;
  const actions = (/** @type {Subscription} */ { name, state, options }) => {
    /** @type {(keyof typeof CHANGES)[]} */
    const changes = [state === 'paused' ? 'resume' : 'pause', 'redrive', 'delete'];
    return changes.filter((change) => change !== 'redrive' || options.dead_letters).map((change) => html`
      <${Button} kind="small" label="${CHANGES[change].label} ${name}" denied=${denied}
        onClick=${() => openDialog(ChangeSubscription, { name, change })}>${CHANGES[change].label}<//>`);
  };
  return [
    { name: 'Subscription', sort: ({ name }) => name, cell: ({ name }) => text(name) },
    {
      name: 'State',
      kind: 'wraps',
      sort: ({ state }) => state,
      cell: ({ state, reason }) => html`${badge(state, TONES[state])}${reason && html`<br /><small>${text(reason)}</small>`}`,
    },
    {
      name: 'Route',
      kind: 'wraps',
      cell: ({ options }) => html`
        ${topic(options.topic)}<br /><small>to ${text(options.to)}</small>
        ${options.dead_letters && html`<br /><small>dead letters in ${topic(options.dead_letters)}</small>`}`,
    },
    numbers('Delivered', ({ progress }) => progress.delivered),
    numbers('Dead', ({ progress }) => progress.dead),
    numbers('Delay p99, ms', ({ delay_p99_ms }) => delay_p99_ms),
    numbers('Oldest', ({ progress }) => progress.oldest_ms / 1000, duration),
    { name: 'Actions', kind: 'actions', cell: actions },
  ];
}

/** @param {{name: string, change: keyof typeof CHANGES}} props */
function ChangeSubscription({ name, change }) {
  const { label, done, effect } = CHANGES[change];
  const submit = () => request('POST', pathOf('push', name, `/${change}`)).then(() => `${done} the subscription ${name}.`);
  return html`
    <${FormDialog} title="${label} ${name}" action="${label} subscription" isDangerous=${change === 'delete'}
      command=${klamm(`push ${change}`, [name])} onSubmit=${submit}>
      <p>${effect}</p>
    <//>`;
}
