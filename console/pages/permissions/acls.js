// The list of ACLs, and the dialog that removes one.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { escapeControls } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { useClusterDenial, userName } from '../../lib/session.js';
import { Button } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { FormDialog, openDialog } from '../../parts/dialog.js';
import { LoadState } from '../../parts/notices.js';
import { Section, useListFilter } from '../../parts/page.js';
import { Table, compare } from '../../parts/table.js';
import { badge, text } from '../../parts/text.js';
import { AddAcls } from './add.js';
import { resourceOption } from './terms.js';

/** @import { Acl } from '../../lib/types.js' */

/** @type {Column<Acl>[]} */
const COLUMNS = [
  { name: 'User', sort: (acl) => acl.principal, cell: (acl) => text(userName(acl.principal)) },
  { name: 'Permission', cell: ({ permission }) => badge(permission, permission === 'allow' ? 'good' : 'bad') },
  { name: 'Operation', sort: (acl) => acl.operation, cell: (acl) => acl.operation },
  { name: 'Resource', sort: (acl) => acl.resource, cell: (acl) => acl.resource },
  {
    name: 'Name',
    sort: (acl) => acl.name,
    cell: ({ name, pattern }) => html`${text(name)} ${pattern === 'prefixed' && badge('prefix')}`,
  },
  { name: 'Host', cell: (acl) => text(acl.host) },
];

export function Acls() {
  /** @type {Resource<{acls: Acl[]}>} */
  const resource = useResource('/v1/acls', 10);
  const denied = useClusterDenial('alter');
  const [filterField, matches] = useListFilter('Filter ACLs');
  const acls = resource.data?.acls;
  const rows = acls?.filter((acl) => matches(acl.principal, acl.name)).sort((a, b) => compare(id(a), id(b)));
  const remove = (/** @type {Acl} */ acl) => html`
    <${Button} kind="small danger" label="Remove: ${describe(acl)}" denied=${denied}
      onClick=${() => openDialog(RemoveAcl, { acl })}>Remove<//>`;
  const add = html`<${Button} denied=${denied} onClick=${() => openDialog(AddAcls, {})}>Add ACL<//>`;
  return html`
    <${Section} title="ACLs" actions=${[filterField, add]}>
      <${LoadState} of=${resource} />
      ${acls && html`
        <${Table} caption="ACLs" columns=${[...COLUMNS, { name: 'Actions', kind: 'actions', cell: remove }]}
          rows=${rows} id=${id} empty=${acls.length ? 'No ACL matches the filter.' : 'There are no ACLs.'} />
        <${Command} line="klamm acl list" />`}
    <//>`;
}

/** @param {Acl} acl */
function id({ principal, resource, name, pattern, operation, permission, host }) {
  return [principal, resource, name, pattern, operation, permission, host].join('\0');
}

/** @param {Acl} acl */
function describe({ principal, permission, operation, resource, name }) {
  return escapeControls(`${permission} ${userName(principal)} to ${operation} ${resource} ${name}`);
}

/** @param {{acl: Acl}} props */
function RemoveAcl({ acl }) {
  const command = klamm('acl remove', [], {
    user: acl.principal,
    ...resourceOption(acl.resource, acl.name),
    prefix: acl.pattern === 'prefixed',
    [acl.permission]: acl.operation,
    host: acl.host,
  });
  return html`
    <${FormDialog} title="Remove ACL" action="Remove ACL" kind="wide" isDangerous command=${command}
      onSubmit=${() => request('DELETE', '/v1/acls', { body: { acls: [acl] } }).then(() => 'Removed the ACL.')}>
      <${Table} caption="ACL to remove" columns=${COLUMNS.map(({ name, cell }) => ({ name, cell }))} rows=${[acl]} />
    <//>`;
}
