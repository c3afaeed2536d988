// Users, their ACLs, and a check of what they may do.

import { html } from '../vendor/preact.js';
import { session } from '../lib/session.js';
import { useStore } from '../lib/store.js';
import { Notice } from '../parts/notices.js';
import { Page } from '../parts/page.js';
import { Acls } from './permissions/acls.js';
import { Check } from './permissions/check.js';
import { Users } from './permissions/users.js';

export default function Permissions() {
  const authorizer = useStore(session)?.authorizer;
  return html`
    <${Page} title="Permissions">
      ${authorizer === false && html`
        <${Notice}>
          <p><b>This cluster has no authorizer, so everyone who can connect may do everything.</b></p>
          <p>
            To use ACLs, set <code>authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer</code>
            ${' and '}<code>super.users</code> on all brokers. <code>klamm secure init</code> creates the files of a
            secured cluster.
          </p>
        <//>`}
      ${authorizer && html`<${Check} /><${Acls} />`}
      <${Users} />
    <//>`;
}
