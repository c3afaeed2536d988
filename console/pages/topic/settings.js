// The settings of a topic, and the dialogs that change them.

import { html, useState } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { plural } from '../../lib/format.js';
import { denial } from '../../lib/session.js';
import { Button, Field, useFields } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { FormDialog, openDialog } from '../../parts/dialog.js';
import { Notice } from '../../parts/notices.js';
import { useListFilter } from '../../parts/page.js';
import { Table, compare } from '../../parts/table.js';
import { badge, text } from '../../parts/text.js';
import { meaning, unitOf, withoutUnit } from './units.js';

/** @import { Config, Deletion, Topic } from '../../lib/types.js' */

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

  /** @type {Column<Config>[]} */
  const columns = [
    {
      name: 'Setting',
      cell: ({ name, description }) => html`<code>${name}</code><p class="about">${describe(description)}</p>`,
    },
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
 * The broker's description of a setting, which has names in backticks and may have links to the manual.
 * @param {string?} description
 */
function describe(description) {
  return (description ?? '').replace(/\[(.*?)\]\(.*?\)/g, '$1').replaceAll('`', '');
}

/** @param {{topic: string, config: Config}} props */
function Edit({ topic, config: { name, value: initial, description } }) {
  const [fields, bind] = useFields({ value: initial ?? '' });
  const value = withoutUnit(name, fields.value);
  const hint = [meaning(name, value) && `This means ${meaning(name, value)}.`, unitOf(name)?.hint].join(' ').trim();
  return html`
    <${Change} title="Edit setting" action="Save" topic=${topic} name=${name} value=${value}
      command=${klamm('config set topic', [topic, `${name}=${value}`])}>
      <p>${describe(description)}</p>
      <${Field} label=${name} kind="mono" hint=${hint} ...${bind('value')} />
    <//>`;
}

/** @param {{topic: string, config: Config}} props */
function Restore({ topic, config: { name } }) {
  return html`
    <${Change} title="Restore default" action="Restore default" topic=${topic} name=${name} value=${null}
      command=${klamm('config unset topic', [topic, name])}>
      <p>The topic will use the cluster's value of <code>${name}</code>.</p>
    <//>`;
}

/**
 * A dialog that changes a setting. If the change deletes records, it first says which, and has to be confirmed.
 * @param {{topic: string, name: string, value: string?, action: string, children: unknown}} props
 */
function Change({ topic, name, value, action, children, ...dialog }) {
  const [preview, setPreview] = useState(/** @type {{of: string?, deletes: Deletion[]}?} */ (null));
  const deletes = preview && preview.of === value ? preview.deletes : null;

  async function submit() {
    const [path, body] = [pathOf('topics', topic, '/configs'), { [name]: value }];
    if (!deletes) {
      const { deletes } = await request('PATCH', `${path}?preview=true`, { body });
      if (deletes.length) return setPreview({ of: value, deletes });
    }
    await request('PATCH', path, { body });
    return value === null ? `Restored the default of ${name}.` : `Saved ${name}.`;
  }

  return html`
    <${FormDialog} ...${dialog} action=${deletes ? `${action} and delete` : action} isDangerous=${!!deletes}
      onSubmit=${submit}>
      ${children}
      ${deletes && html`
        <${Notice} tone="warn" role="status">
          <p><b>Nothing has changed yet.</b></p>
          ${deletes.map((deletion) => html`<p>${effect(deletion)}</p>`)}
        <//>`}
    <//>`;
}

/** @param {Deletion} deletion */
function effect({ cause, limit, records }) {
  const rule = {
    age: `Records will be deleted once they are older than ${meaning('.ms', `${limit}`) || '0 ms'}.`,
    size: `Old records will be deleted while a partition exceeds ${meaning('.bytes', `${limit}`) || '0 B'}.`,
    compaction: 'Of the records with the same key, all but the newest will be deleted.',
    archive: 'The records that only the archive has will be deleted.',
  }[cause];
  if (records === null) return `${rule} Their number is unknown.`;
  return `${rule} At the moment, that affects ${records ? `about ${plural(records, 'record')}` : 'no records'}.`;
}
