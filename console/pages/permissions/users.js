// The users that log in with a password.

import { html } from '../../vendor/preact.js';
import { pathOf, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { escapeControls } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { useClusterDenial } from '../../lib/session.js';
import { Button, Field, useFields } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { DeleteDialog, FormDialog, openDialog } from '../../parts/dialog.js';
import { LoadState } from '../../parts/notices.js';
import { Section } from '../../parts/page.js';
import { Table } from '../../parts/table.js';
import { text } from '../../parts/text.js';

/**
 * @import { Credential } from '../../lib/types.js'
 * @typedef {[user: string, credentials: Credential[]]} Row
 */

export function Users() {
  /** @type {Resource<{users: Credential[]}>} */
  const resource = useResource('/v1/users', 10);
  const denied = useClusterDenial('alter');
  const rows = resource.data && [...Map.groupBy(resource.data.users, ({ user }) => user)];

  /** @type {Column<Row>[]} */
  const columns = [
    { name: 'User', sort: ([user]) => user, cell: ([user]) => text(user) },
    { name: 'Mechanisms', cell: ([, credentials]) => credentials.map(({ mechanism }) => mechanism).join(', ') },
    {
      name: 'Actions',
      kind: 'actions',
      cell: ([user]) => html`
        <${Button} kind="small" label="Set password of ${escapeControls(user)}" denied=${denied}
          onClick=${() => openDialog(SetPassword, { existing: user })}>Set password<//>
        <${Button} kind="small danger" label="Delete user ${escapeControls(user)}" denied=${denied}
          onClick=${() => remove(user)}>Delete<//>`,
    },
  ];
  const add = html`<${Button} denied=${denied} onClick=${() => openDialog(SetPassword, {})}>Add user<//>`;
  return html`
    <${Section} title="Users" actions=${add}>
      <${LoadState} of=${resource} />
      ${rows && html`
        <${Table} caption="Users" columns=${columns} rows=${rows} id=${(/** @type {Row} */ [user]) => user}
          empty="No user has a password. Users with certificates or tokens are not listed." />
        <${Command} line="klamm user list" />`}
    <//>`;
}

/** @param {string} name */
function remove(name) {
  openDialog(DeleteDialog, {
    noun: 'user',
    name,
    effect: 'The password stops working. The ACLs of the user stay.',
    command: klamm('user delete', [name]),
    remove: () => request('DELETE', pathOf('users', name)),
  });
}

/** @param {{existing?: string}} props */
function SetPassword({ existing }) {
  const [{ user, password }, bind] = useFields({ user: existing ?? '', password: '' });
  const title = existing ? 'Set password' : 'Add user';
  async function save() {
    await request('PUT', pathOf('users', user), { body: { password } });
    return `Set the password of ${user}.`;
  }
  return html`
    <${FormDialog} title=${title} action=${title} command=${klamm('user set', [user || 'USER'])} onSubmit=${save}>
      ${existing ? html`<p>This replaces the password of <b>${text(existing)}</b>.</p>` : html`
        <${Field} label="User" required hint="If the user exists, the password is replaced." ...${bind('user')} />`}
      <${Field} label="New password" type="password" autocomplete="new-password" required ...${bind('password')} />
    <//>`;
}
