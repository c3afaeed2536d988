// The subjects that are named after a topic.

import { html } from '../../vendor/preact.js';
import { klamm } from '../../lib/command.js';
import { useResource } from '../../lib/resource.js';
import { Command } from '../../parts/copy.js';
import { LoadState } from '../../parts/notices.js';
import { Empty } from '../../parts/page.js';
import { Table } from '../../parts/table.js';
import { SUBJECT_COLUMNS, parseSubject, subjectsPath, topicOf } from '../schemas/registry.js';

/** @param {{topic: import('../../lib/types.js').Topic}} props */
export function Schemas({ topic: { topic } }) {
  /** @type {Resource<string[]>} */
  const resource = useResource(subjectsPath(`${topic}-`));
  const rows = (resource.data ?? []).map(parseSubject).filter(({ name }) => topicOf(name) === topic);
  return html`
    <${LoadState} of=${resource} />
    ${rows.length > 0 && html`<${Table} caption="Subjects" columns=${SUBJECT_COLUMNS} rows=${rows} />`}
    ${resource.data && !rows.length && html`
      <${Empty} title="No subject is named after this topic">
        <p>
          Its producers may use another registry, or <a href="#/schemas">subjects with other names</a>. To register a
          schema for its values:
        </p>
        <${Command} line=${klamm('schema register', [`${topic}-value`, 'schema.avsc'])} />
      <//>`}`;
}
