// What the traffic between zones costs, and how to lower it.

import { html } from '../vendor/preact.js';
import { klamm } from '../lib/command.js';
import { duration, perSecond, sentence } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { changeQuery, route } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Field } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { LoadState, Notice } from '../parts/notices.js';
import { Facts, Page, Section } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { text } from '../parts/text.js';

/** @import { CostItem, ZoneCost } from '../lib/types.js' */

const PERIODS = [['', 'Automatic'], ['30', '30 seconds'], ['300', '5 minutes'], ['3600', '1 hour']];

/** @param {number?} [value] */
const dollars = (value) => value?.toLocaleString('en-US', { style: 'currency', currency: 'USD' }) ?? 'unknown';

/** @type {Column<CostItem>[]} */
const COLUMNS = [
  { name: 'Traffic', cell: (item) => item.traffic },
  numbers('Same zone', (item) => item.bytes_per_second.same, perSecond),
  numbers('Other zone', (item) => item.bytes_per_second.other, perSecond),
  numbers('Unknown', (item) => item.bytes_per_second.unknown, perSecond),
  numbers('Measured', (item) => item.measured_dollars, dollars),
  numbers('Estimated', (item) => item.estimated_dollars, dollars),
];

/** @param {FieldEvent} event */
const onInput = ({ currentTarget }) => changeQuery({ [currentTarget.name]: currentTarget.value });

export default function Cost() {
  const { price = '', seconds = '' } = useStore(route).query;
  const query = new URLSearchParams(Object.entries({ price, seconds }).filter(([, value]) => value));
  /** @type {Resource<ZoneCost>} */
  const resource = useResource(`/v1/cluster/cost?${query}`);
  const cost = resource.data;
  return html`
    <${Page} title="Cost">
      <div class="fields">
        <${Field} label="Dollars per GiB" kind="tiny" name="price" value=${price} placeholder=${cost?.price}
          onInput=${onInput} />
        <${Field} label="Period" kind="tiny" name="seconds" value=${seconds} options=${PERIODS} onInput=${onInput} />
      </div>
      <${LoadState} of=${resource} />
      ${cost && html`
        <${Facts} of=${{
          'Traffic between zones, a month': dollars(cost.dollars),
          'Of which estimated': dollars(cost.dollars && cost.estimated_dollars),
          'At the rates of the last': [...new Set([cost.seconds_min, cost.seconds_max].map(duration))].join(' to '),
        }} />
        <${Table} caption="Traffic" columns=${cost.dollars === null ? COLUMNS.slice(0, -2) : COLUMNS} rows=${cost.items} />
        ${cost.notes.map((note) => html`<${Notice}>${text(sentence(note))}<//>`)}
        ${cost.advice.map(({ title, saved_dollars, topics, action, commands, caveat }) => html`
          <${Section} title="${title}: saves about ${dollars(saved_dollars)} a month">
            ${topics.length > 0 && html`<p>Topics: ${topics.slice(0, 5).join(', ')}${topics.length > 5 && ', …'}</p>`}
            <p>${text(action)}</p>
            ${commands.map((line) => html`<${Command} line=${line} />`)}
            <p class="hint">${caveat}</p>
          <//>`)}
        ${cost.advice.length > 1 && html`<p>The savings are estimates for each change alone, and do not add up.</p>`}`}
      <${Command} line=${klamm('cluster cost', [], { price, period: seconds && `${seconds}s` })} />
    <//>`;
}
