// The replays that the brokers run, with their progress.

import { html, useEffect } from '../vendor/preact.js';
import { pathOf, request } from '../lib/api.js';
import { klamm } from '../lib/command.js';
import { count, plural, time, zone } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { changeQuery, link, route } from '../lib/route.js';
import { useClusterDenial, userName } from '../lib/session.js';
import { Button } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { FormDialog, openDialog } from '../parts/dialog.js';
import { LoadState } from '../parts/notices.js';
import { Empty, Page } from '../parts/page.js';
import { Table } from '../parts/table.js';
import { badge, text } from '../parts/text.js';
import { CreateReplay } from './replays/create.js';

/** @import { Replay } from '../lib/types.js' */

const CHANGES = {
  pause: { label: 'Pause', effect: 'The replay stops copying, and can be resumed later.' },
  resume: { label: 'Resume', effect: 'The replay continues after the last record that it has copied.' },
  cancel: { label: 'Cancel', effect: 'The replay ends and leaves this list. Its copies stay in the target topic.' },
};

/** @type {Record<string, (keyof typeof CHANGES)[]>} */
const CHANGES_BY_STATE = { running: ['pause', 'cancel'], paused: ['resume', 'cancel'], failed: ['resume', 'cancel'] };

/** @type {Record<string, 'good' | 'bad'>} */
const TONES = { running: 'good', done: 'good', failed: 'bad' };

export default function Replays() {
  /** @type {Resource<{replays: Replay[]}>} */
  const resource = useResource('/v1/replays', 2);
  const denied = useClusterDenial('alter');
  const replays = resource.data?.replays;

  // The messages of a topic link here with their time range.
  useEffect(() => {
    const { topic, from, until } = route.value.query;
    if (!topic) return;
    changeQuery({ topic: null, from: null, until: null });
    openDialog(CreateReplay, { topic, from, until });
  }, []);

  const create = html`
    <${Button} kind="primary" denied=${denied} onClick=${() => openDialog(CreateReplay, {})}>Create replay<//>`;
  return html`
    <${Page} title="Replays" actions=${create}>
      <${LoadState} of=${resource} />
      ${replays?.length === 0 && html`
        <${Empty} title="No replays">
          <p>
            A replay copies the records of a past time window into another topic, each exactly once and with its
            original timestamp. It reads from the archive too, and continues if a broker stops.
          </p>
        <//>`}
      ${!!replays?.length && html`
        <${Table} caption="Replays" columns=${columns(denied)} rows=${replays}
          id=${(/** @type {Replay} */ row) => row.name} />`}
      <${Command} line="klamm replay status" />
    <//>`;
}

/**
 * @param {string} [denied]
 * @returns {Column<Replay>[]}
 */
function columns(denied) {
  const topic = (/** @type {string} */ name) => html`<a href=${link(['topics', name])}>${text(String(name))}</a>`;
  const actions = (/** @type {Replay} */ { name, state }) => (CHANGES_BY_STATE[state] ?? ['cancel']).map((change) => {
    const label = state === 'done' ? 'Remove' : CHANGES[change].label;
    return html`
      <${Button} kind="small" label="${label} ${name}" denied=${denied}
        onClick=${() => openDialog(ChangeReplay, { name, change, label })}>${label}<//>`;
  });
  return [
    { name: 'Replay', sort: ({ name }) => name, cell: ({ name }) => text(name) },
    { name: 'State', kind: 'wraps', sort: ({ state }) => state, cell: stateOf },
    { name: 'Source', cell: ({ request }) => topic(request.topic) },
    { name: 'Target', cell: ({ request }) => topic(request.to) },
    {
      name: `Window (${zone()})`,
      cell: ({ request }) => html`
        <small>from ${bound(request.from, 'the beginning')}<br />until ${bound(request.until, 'the end')}</small>`,
    },
    { name: 'User', cell: ({ user }) => text(userName(user)) },
    { name: 'Actions', kind: 'actions', cell: actions },
  ];
}

/**
 * A time as it was given to the replay. A time without a zone is in UTC, so it is shown unchanged.
 * @param {string | number | undefined} given
 * @param {string} otherwise
 */
function bound(given, otherwise) {
  if (given === undefined) return otherwise;
  const millis = /(Z|[+-]\d\d:\d\d)$/.test(`${given}`) ? Date.parse(`${given}`) : Number(given);
  return Number.isNaN(millis) ? text(`${given} UTC`) : time(millis);
}

/** @param {Replay} replay */
function stateOf({ name, state, reason, progress }) {
  const share = progress?.end ? (progress.position ?? 0) / progress.end : null;
  const copied = progress && `${progress.is_lower_bound ? 'at least ' : ''}${plural(progress.copied, 'record')} copied`;
  const detail = [copied, reason].filter(Boolean).join('; ');
  return html`
    ${badge(state, TONES[state])}
    ${share !== null && html` <progress aria-label="Progress of ${name}" value=${share} /> ${count(100 * share)} %`}
    ${detail && html`<br /><small>${text(detail)}</small>`}`;
}

/** @param {{name: string, change: keyof typeof CHANGES, label: string}} props */
function ChangeReplay({ name, change, label }) {
  async function submit() {
    const { state } = await request('POST', pathOf('replays', name, `/${change}`));
    return `The replay ${name} is ${state}.`;
  }
  return html`
    <${FormDialog} title="${label} ${name}" action="${label} replay" isDangerous=${change === 'cancel'}
      command=${klamm(`replay ${change}`, [name])} onSubmit=${submit}>
      <p>${CHANGES[change].effect}</p>
    <//>`;
}
