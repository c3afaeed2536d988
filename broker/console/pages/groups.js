// The list of consumer groups.

import { html } from '../vendor/preact.js';
import { Page } from '../parts/page.js';
import { GroupList } from './group/list.js';

export default function Groups() {
  return html`<${Page} title="Groups"><${GroupList} /><//>`;
}
