// The settings of a topic, and the dialogs that change them.

import { html } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { duration, size } from '../../lib/format.js';
import { denial } from '../../lib/session.js';
import { Button, Field, useFields } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { FormDialog, openDialog } from '../../parts/dialog.js';
import { Notice } from '../../parts/notices.js';
import { useListFilter } from '../../parts/page.js';
import { Table, compare } from '../../parts/table.js';
import { badge, text } from '../../parts/text.js';

/** @import { Config, Topic } from '../../lib/types.js' */

const isChanged = (/** @type {Config} */ config) => config.source === 'topic';

/** @param {{topic: Topic}} props */
export function Settings({ topic }) {
  const [filterField, matches] = useListFilter('Filter settings');
  if (!topic.configs) {
    return html`<${Notice}>${denial(topic, 'describe-configs', 'this topic') ?? 'The settings are unavailable.'}<//>`;
  }
  const rows = topic.configs
    .filter(({ name }) => matches(name))
    .sort((a, b) => Number(isChanged(b)) - Number(isChanged(a)) || compare(a.name, b.name));

  function actions(/** @type {Config} */ config) {
    const denied = config.read_only ? 'This setting cannot be changed.' : denial(topic, 'alter-configs', 'this topic');
    const props = { topic: topic.topic, config };
    return html`
      ${isChanged(config) && html`
        <${Button} kind="small" label="Restore default of ${config.name}" denied=${denied}
          onClick=${() => openDialog(Restore, props)}>Restore default<//>`}
      <${Button} kind="small" label="Edit ${config.name}" denied=${denied} onClick=${() => openDialog(Edit, props)}>
        Edit
      <//>`;
  }

  /** @type {import('../../parts/table.js').Column<Config>[]} */
  const columns = [
    { name: 'Setting', kind: 'mono', cell: ({ name }) => name },
    {
      name: 'Value',
      kind: 'wraps',
      cell: ({ name, value, sensitive }) => html`
        <code>${sensitive ? '(hidden)' : text(value ?? '')}</code>
        ${meaning(name, value) && html` <small>(${meaning(name, value)})</small>`}`,
    },
    { name: 'Source', cell: (row) => (isChanged(row) ? badge('changed') : html`<small>${row.source}</small>`) },
    { name: 'Actions', kind: 'actions', cell: actions },
  ];
  return html`
    <div class="row">${filterField}</div>
    <${Table} caption="Settings" columns=${columns} rows=${rows} id=${(/** @type {Config} */ row) => row.name}
      empty="No setting matches the filter." />
    <${Command} line=${klamm('config get topic', [topic.topic], { all: true })} />`;
}

/**
 * A number of milliseconds or bytes in a unit that people can read; otherwise empty.
 * @param {string} name
 * @param {string?} value
 */
function meaning(name, value) {
  const number = Number(value);
  const format = name.endsWith('.ms') ? () => duration(number / 1000) : name.endsWith('.bytes') && size;
  if (!format) return '';
  if (number >= 2 ** 62 || (number === -1 && name.includes('retention'))) return 'no limit';
  return number >= 1000 ? format(number) : '';
}

/** @param {{topic: string, config: Config}} props */
function Edit({ topic, config: { name, value: initial } }) {
  const [{ value }, bind] = useFields({ value: initial ?? '' });
  return html`
    <${FormDialog} title="Edit setting" action="Save" onSubmit=${() => change(topic, name, value)}
      command=${klamm('config set topic', [topic, `${name}=${value}`])}>
      <${Field} label=${name} kind="mono" hint=${meaning(name, value)} ...${bind('value')} />
    <//>`;
}

/** @param {{topic: string, config: Config}} props */
function Restore({ topic, config: { name } }) {
  return html`
    <${FormDialog} title="Restore default" action="Restore default" onSubmit=${() => change(topic, name, null)}
      command=${klamm('config unset topic', [topic, name])}>
      <p>The topic will use the cluster's value of <code>${name}</code>.</p>
    <//>`;
}

/**
 * @param {string} topic
 * @param {string} name
 * @param {string?} value
 */
async function change(topic, name, value) {
  await request('PATCH', pathOf('topics', topic, '/configs'), { body: { [name]: value } });
  return value === null ? `Restored the default of ${name}.` : `Saved ${name}.`;
}
