// The table of a subject's versions, newest first.

import { html, useState } from '../../vendor/preact.js';
import { useResource } from '../../lib/resource.js';
import { link } from '../../lib/route.js';
import { Button } from '../../parts/controls.js';
import { LoadState } from '../../parts/notices.js';
import { Table } from '../../parts/table.js';
import { badge } from '../../parts/text.js';
import { registryPath } from './registry.js';
import { typeLabel } from './version.js';

/** @import { SchemaVersion } from '../../lib/types.js' */

/** Each row comes with its schema, which can have a megabyte. A short table also keeps the schema below it in view. */
const ROWS_PER_PAGE = 5;

/** @param {{subject: string, numbers: number[], deleted: Set<number>}} props `numbers` ascend. */
export function Versions({ subject, numbers, deleted }) {
  const [skipped, setSkipped] = useState(0);
  const end = Math.max(1, numbers.length - skipped);
  const offset = Math.max(0, end - ROWS_PER_PAGE);
  // The subject sorts before all others that begin with its name, so the offset counts its own versions.
  const page = { subjectPrefix: subject, deleted: true, offset, limit: end - offset };
  /** @type {Resource<SchemaVersion[]>} */
  const resource = useResource(registryPath('/schemas', page), 0);
  const rows = resource.data?.filter((row) => row.subject === subject).reverse();

  /** @type {Column<SchemaVersion>[]} */
  const columns = [
    {
      name: 'Version',
      cell: ({ version }) => html`
        <a href=${link(['schemas', subject], { version })}>Version ${version}</a>
        ${' '}${deleted.has(version) && badge('deleted')}`,
    },
    { name: 'Id', cell: ({ id }) => id },
    { name: 'Type', cell: typeLabel },
    { name: 'References', cell: ({ references = [] }) => references.length },
    {
      name: 'Changes',
      kind: 'actions',
      cell: ({ version }) => {
        const from = numbers.findLast((number) => number < version);
        return from && html`<a href=${link(['schemas', subject], { version, from })}>Changes from version ${from}</a>`;
      },
    },
  ];
  return html`
    <${LoadState} of=${resource} />
    ${rows && html`<${Table} caption="Versions" columns=${columns} rows=${rows} />`}
    ${(skipped > 0 || offset > 0) && html`
      <div class="row">
        <${Button} kind="small" denied=${skipped ? undefined : 'These are the newest versions.'}
          onClick=${() => setSkipped(skipped - ROWS_PER_PAGE)}>Newer<//>
        <${Button} kind="small" denied=${offset ? undefined : 'These are the oldest versions.'}
          onClick=${() => setSkipped(skipped + ROWS_PER_PAGE)}>Older<//>
      </div>`}`;
}
