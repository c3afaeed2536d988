// The subjects of the brokers' schema registry. The page loads only their names, and filters them itself.

import { html, useMemo } from '../vendor/preact.js';
import { klamm } from '../lib/command.js';
import { count, escapeControls, plural } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { changeQuery, link, route } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Checkbox } from '../parts/controls.js';
import { Command } from '../parts/copy.js';
import { LoadState } from '../parts/notices.js';
import { Empty, Page, useListFilter } from '../parts/page.js';
import { Table, compare } from '../parts/table.js';
import { SUBJECT_COLUMNS, contextLabel, parseSubject, subjectsPath, topicOf } from './schemas/registry.js';
import { RegistryStatus } from './schemas/status.js';

/** @import { Subject } from './schemas/registry.js' */

export default function Schemas() {
  const { context = '', deleted } = useStore(route).query;
  /** @type {Resource<string[]>} */
  const resource = useResource(subjectsPath('', { deletedOnly: Boolean(deleted) }), pollSeconds);
  const [filterField, matches] = useListFilter('Filter subjects');
  const topicColumn = useTopicColumn();

  const all = useMemo(() => {
    const subjects = (resource.data ?? []).map(parseSubject);
    return subjects.sort((a, b) => compare(a.name, b.name) || compare(a.context, b.context));
  }, [resource.data]);
  const rows = all.filter((row) => (!context || row.context === context) && matches(row.subject));
  const total = (rows.length < all.length ? `${count(rows.length)} of ` : '') + plural(all.length, 'subject');
  return html`
    <${Page} title="Schemas">
      <${RegistryStatus} />
      <div class="row">
        ${filterField}
        <${ContextChoice} subjects=${all} chosen=${context} />
        <${Checkbox} label="Only deleted subjects" checked=${Boolean(deleted)}
          onInput=${() => changeQuery({ deleted: !deleted })} />
        ${resource.data && html`<small class="last">${total}</small>`}
      </div>
      <${LoadState} of=${resource} />
      ${resource.data && (all.length || deleted ? html`
        <${Table} caption="Subjects" columns=${[...SUBJECT_COLUMNS, topicColumn]} rows=${rows}
          id=${(/** @type {Subject} */ row) => row.subject} empty="No subject matches the filter." />
        <${Command} line=${klamm('schema list', [], { deleted: Boolean(deleted) })} />` : html`<${FirstSteps} />`)}
    <//>`;
}

/**
 * The names of 100,000 subjects are some megabytes.
 * @param {string[]} [subjects]
 */
function pollSeconds(subjects = []) {
  return subjects.length > 5000 ? 60 : 5;
}

/** @returns {Column<Subject>} */
function useTopicColumn() {
  /** @type {Resource<{topics: {topic: string}[]}>} */
  const { data } = useResource('/v1/topics', 0);
  const topics = new Set(data?.topics.map(({ topic }) => topic));
  const cell = (/** @type {Subject} */ { name }) => {
    const topic = topicOf(name);
    return topic && topics.has(topic) && html`<a href=${link(['topics', topic])}>${topic}</a>`;
  };
  return { name: 'Topic', cell };
}

/** @param {{subjects: Subject[], chosen: string}} props */
function ContextChoice({ subjects, chosen }) {
  const contexts = new Set(subjects.map(({ context }) => context));
  // A chosen context stays in the list without subjects, or the user could not see why the table is empty.
  if (chosen) contexts.add(chosen);
  else if (contexts.size < 2) return null;
  const onInput = (/** @type {FieldEvent} */ event) => changeQuery({ context: event.currentTarget.value });
  return html`
    <select aria-label="Context" value=${chosen} onInput=${onInput}>
      <option value="">All contexts</option>
      ${[...contexts].sort().map((name) => html`<option value=${name}>${escapeControls(contextLabel(name))}</option>`)}
    </select>`;
}

function FirstSteps() {
  return html`
    <${Empty} title="No schemas yet">
      <p>
        Each broker serves a registry for Avro, Protobuf and JSON Schema. Set <code>schema.registry.url</code> of your
        serializers to its port, by default <code>http://127.0.0.1:8081</code>. Subjects that you have no permission
        for are not listed, nor are those of an external registry.
      </p>
      <p>From a terminal, register a schema for the values of a topic, or copy all schemas of another registry:</p>
      <${Command} line="klamm schema register orders-value order.avsc" />
      <${Command} line="klamm schema copy --from https://registry.example.com" />
    <//>`;
}
