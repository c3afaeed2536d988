// The mirrors that follow other clusters, and the promotion of their topics.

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
import { LoadState, Notice } from '../parts/notices.js';
import { Empty, Page } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { badge, text } from '../parts/text.js';

/** @import { Mirror, MirrorGroup, MirrorTopic } from '../lib/types.js' */

/** @type {Record<string, 'good' | 'bad'>} */
const TONES = { following: 'good', promoted: 'good', moved: 'good', failing: 'bad', stopped: 'bad', both: 'bad' };

export default function Mirrors() {
  /** @type {Resource<{mirrors: Mirror[]}>} */
  const resource = useResource('/v1/mirrors', 2);
  const denied = useClusterDenial('alter');
  const mirrors = resource.data?.mirrors;
  return html`
    <${Page} title="Mirrors">
      <${LoadState} of=${resource} />
      ${mirrors?.length === 0 && html`
        <${Empty} title="No mirrors">
          <p>A mirror copies the topics of another cluster with the same offsets, for a move or as a standby.</p>
        <//>`}
      ${mirrors?.map((mirror) => html`<${MirrorSection} key=${mirror.name} mirror=${mirror} denied=${denied} />`)}
      <${Command} line=${mirrors?.length === 0 ? "klamm mirror create old --from old:9092 --topics '.*'" : 'klamm mirror list'} />
    <//>`;
}

/** @param {{mirror: Mirror, denied?: string}} props */
function MirrorSection({ mirror: { name, source, problems, uncopied, topics, groups }, denied }) {
  const id = (/** @type {{name: string}} */ row) => row.name;
  return html`
    <h2>${text(name)} <small>from ${text(source.join(', '))}</small></h2>
    ${problems.map((problem) => html`<${Notice} tone="bad">${text(problem)}<//>`)}
    ${uncopied.map((line) => html`<${Notice}>${text(line)}<//>`)}
    <${Table} caption="Topics of ${name}" columns=${topicColumns(name, denied)} rows=${topics} id=${id} />
    ${groups.length > 0 && html`<${Table} caption="Groups of ${name}" columns=${GROUP_COLUMNS} rows=${groups} id=${id} />`}`;
}

/** @param {{state: string, reason: string | null}} row */
function stateOf({ state, reason }) {
  return html`${badge(state.replace('_', ' '), TONES[state])}${reason && html`<br /><small>${text(reason)}</small>`}`;
}

/**
 * @param {string} mirror
 * @param {string} [denied]
 * @returns {Column<MirrorTopic>[]}
 */
function topicColumns(mirror, denied) {
  const promotion = (/** @type {MirrorTopic} */ { name, state, obstacles, late_records }) => {
    if (late_records) return html`<small>The source has ${late_records} offsets after the promotion, which are not here.</small>`;
    if (obstacles.length > 0) return html`<small>${text(obstacles.join('; '))}</small>`;
    return state === 'following' && html`
      <${Button} kind="small" label="Promote ${name}" denied=${denied}
        onClick=${() => openDialog(Promote, { mirror, topic: name })}>Promote<//>`;
  };
  const share = (/** @type {MirrorTopic} */ { forwarded_records: forwarded, foreign_records: foreign }) =>
    (forwarded + foreign > 0 ? Math.floor(100 * forwarded / (forwarded + foreign)) : null);
  return [
    { name: 'Topic', sort: ({ name }) => name, cell: ({ name }) => html`<a href=${link(['topics', name])}>${text(name)}</a>` },
    { name: 'State', kind: 'wraps', sort: ({ state }) => state, cell: stateOf },
    numbers('Lag', ({ lag_records }) => lag_records),
    numbers('Behind', ({ lag_seconds }) => lag_seconds, duration),
    numbers('Writes through Klamm, %', share),
    { name: 'Groups at the source', kind: 'wraps', cell: ({ groups_at_source }) => text(groups_at_source.join(', ') || 'none') },
    { name: 'Promotion', kind: 'wraps', cell: promotion },
  ];
}

/** @type {Column<MirrorGroup>[]} */
const GROUP_COLUMNS = [
  { name: 'Group', sort: ({ name }) => name, cell: ({ name }) => html`<a href=${link(['groups', name])}>${text(name)}</a>` },
  { name: 'State', kind: 'wraps', sort: ({ state }) => state, cell: stateOf },
  { name: 'Topics', kind: 'wraps', cell: ({ topics }) => text(topics.join(', ')) },
];

/** @param {{mirror: string, topic: string}} props */
function Promote({ mirror, topic }) {
  const submit = () => request('POST', pathOf('mirrors', mirror, '/promote'), { body: { topics: [topic] } })
    .then(() => `Started the promotion of ${topic}.`);
  return html`
    <${FormDialog} title="Promote ${topic}" action="Promote topic" isDangerous=${true}
      command=${klamm('mirror promote', [mirror, topic])} onSubmit=${submit}>
      <p>The source's topic gets a tiny max.message.bytes, and refuses its producers. They then write here.</p>
    <//>`;
}
