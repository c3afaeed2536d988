// The dialog that adds ACLs: those of a producer or a consumer, or a single one.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { plural } from '../../lib/format.js';
import { Checkbox, Field, useFields } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';
import { OPERATIONS, RESOURCES, nameOf, principalOf, resourceOption } from './terms.js';

/** @typedef {{resource: string, name: string, operations: string[]}} Grant */

const ROLES = [
  ['producer', 'Producer: write, describe and create a topic'],
  ['consumer', 'Consumer: read and describe a topic, and use a group'],
  ['allow', 'Allow one operation'],
  ['deny', 'Deny one operation'],
];

const EMPTY = { user: '', role: 'producer', resource: 'topic', operation: 'read', name: '', group: '', id: '' };

export function AddAcls() {
  const [fields, bind] = useFields({ ...EMPTY, host: '', prefix: false });
  const { user, role, host, prefix } = fields;
  const isSingle = role === 'allow' || role === 'deny';
  const resource = isSingle ? fields.resource : 'topic';
  const operations = [...OPERATIONS[resource], 'all'];
  const operation = operations.includes(fields.operation) ? fields.operation : operations[0];
  const isPrefix = prefix && resource !== 'cluster';
  const grants = grantsOf({ ...fields, resource, operation });

  async function add() {
    if (isPrefix && grants.some(({ name }) => name === '*')) throw new Error('* means all names, and is no prefix');
    const acls = grants.flatMap(({ resource, name, operations }) => operations.map((operation) => ({
      principal: principalOf(user),
      permission: role === 'deny' ? 'deny' : 'allow',
      operation,
      resource,
      name: nameOf(resource, name),
      pattern: isPrefix ? 'prefixed' : 'literal',
      host: host || '*',
    })));
    await request('POST', '/v1/acls', { body: { acls } });
    return `Added ${plural(acls.length, 'ACL')}.`;
  }

  const command = klamm('acl add', [], {
    user: user || 'USER',
    ...Object.assign({}, ...grants.map(({ resource, name }) => resourceOption(resource, name))),
    prefix: isPrefix,
    [role]: isSingle ? operation : true,
    host,
  });
  return html`
    <${FormDialog} title="Add ACL" action="Add ACL" command=${command} onSubmit=${add}>
      <${Field} label="User" required hint="* stands for all users, and for all names below." ...${bind('user')} />
      <${Field} label="Access" options=${ROLES} ...${bind('role')} />
      ${isSingle && html`
        <div class="fields">
          <${Field} label="Resource" options=${RESOURCES} ...${bind('resource')} />
          <${Field} label="Operation" options=${operations} ...${bind('operation')} value=${operation} />
        </div>`}
      ${resource !== 'cluster' && html`
        <div class="fields">
          <${Field} label=${isSingle ? 'Name' : 'Topic'} required ...${bind('name')} />
          ${role === 'consumer' && html`<${Field} label="Group" required ...${bind('group')} />`}
          ${role === 'producer' && html`<${Field} label="Transactional id" placeholder="None" ...${bind('id')} />`}
        </div>
        <${Checkbox} label="The names are prefixes" ...${bind('prefix')} />`}
      <${Field} label="Host" placeholder="Any, or such as 10.0.0.0/8" ...${bind('host')} />
    <//>`;
}

/**
 * Producers and consumers get the same as from `klamm acl add`.
 * @param {typeof EMPTY} fields
 * @returns {Grant[]}
 */
function grantsOf({ role, resource, operation, name, group, id }) {
  if (role === 'producer') {
    const transactions = id ? [{ resource: 'transactional-id', name: id, operations: ['write', 'describe'] }] : [];
    return [{ resource, name, operations: ['write', 'describe', 'create'] }, ...transactions];
  }
  if (role === 'consumer') {
    const membership = { resource: 'group', name: group, operations: ['read'] };
    return [{ resource, name, operations: ['read', 'describe'] }, membership];
  }
  return [{ resource, name, operations: [operation] }];
}
