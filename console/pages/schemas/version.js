// One version of a subject: its text, its references, and its metadata and rules.

import { html, useMemo } from '../../vendor/preact.js';
import { klamm } from '../../lib/command.js';
import { useResource } from '../../lib/resource.js';
import { link } from '../../lib/route.js';
import { Command, Copy } from '../../parts/copy.js';
import { LoadState } from '../../parts/notices.js';
import { Table } from '../../parts/table.js';
import { text } from '../../parts/text.js';
import { contractLines, schemaLines, unchanged } from './lines.js';
import { Listing } from './listing.js';
import { resolveSubject, subjectPath } from './registry.js';

/** @import { SchemaReference, SchemaVersion } from '../../lib/types.js' */

const TYPES = new Map([['AVRO', 'Avro'], ['PROTOBUF', 'Protobuf'], ['JSON', 'JSON Schema']]);

/** @param {SchemaVersion} version */
export function typeLabel({ schemaType = 'AVRO' }) {
  return TYPES.get(schemaType) ?? schemaType;
}

/**
 * @param {string} subject
 * @param {number} number
 * @returns {Resource<SchemaVersion>}
 */
export function useVersion(subject, number) {
  return useResource(subjectPath(`/subjects/-/versions/${number}`, subject, { deleted: true }), 0);
}

/** @param {{subject: string, number: number}} props */
export function Version({ subject, number }) {
  const resource = useVersion(subject, number);
  const version = resource.data;
  const lines = useMemo(() => version && schemaLines(version).map(unchanged), [version]);
  if (!version) return html`<${LoadState} of=${resource} />`;

  const contract = contractLines(version).map(unchanged);
  return html`
    <div class="bar">
      <small>${typeLabel(version)} · id ${version.id}</small>
      <div class="row"><${Copy} content=${version.schema} what="schema" /></div>
    </div>
    <${Listing} label="Schema" lines=${lines} />
    ${contract.length > 0 && html`<${Listing} label="Metadata and rules" lines=${contract} />`}
    ${!!version.references?.length && html`<${References} of=${version} />`}
    <${Command} line=${klamm('schema show', [subject], { version: number })} />`;
}

/** @param {{of: SchemaVersion}} props */
function References({ of: referrer }) {
  /** @type {Column<SchemaReference>[]} */
  const columns = [
    { name: 'Reference', cell: ({ name }) => text(name) },
    {
      name: 'Subject',
      cell: ({ subject, version }) => html`
        <a href=${link(['schemas', resolveSubject(subject, referrer.subject)], { version })}>${text(subject)}</a>`,
    },
    { name: 'Version', cell: ({ version }) => version },
  ];
  return html`<${Table} caption="References" columns=${columns} rows=${referrer.references} />`;
}
