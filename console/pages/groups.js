// The list of consumer groups, and the open transactions that may hold them up.

import { html } from '../vendor/preact.js';
import { Page, Section } from '../parts/page.js';
import { GroupList } from './group/list.js';
import { TransactionList } from './group/transactions.js';

export default function Groups() {
  return html`
    <${Page} title="Groups">
      <${GroupList} />
      <${Section} title="Open transactions"><${TransactionList} /><//>
    <//>`;
}
