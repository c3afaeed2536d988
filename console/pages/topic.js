// A topic: its figures, and the tabs for messages, partitions, settings, schemas, consumers and transactions.

import { html } from '../vendor/preact.js';
import { pathOf, request } from '../lib/api.js';
import { klamm } from '../lib/command.js';
import { count, decimal, size } from '../lib/format.js';
import { useEarlier, useResource } from '../lib/resource.js';
import { link, navigate, route } from '../lib/route.js';
import { denial } from '../lib/session.js';
import { useStore } from '../lib/store.js';
import { Button } from '../parts/controls.js';
import { DeleteDialog, openDialog } from '../parts/dialog.js';
import { LoadState } from '../parts/notices.js';
import { Facts, Page } from '../parts/page.js';
import { GroupList } from './group/list.js';
import { TransactionList } from './group/transactions.js';
import { Messages } from './messages/messages.js';
import { Produce } from './messages/produce.js';
import { health, rate } from './topic/health.js';
import { Partitions } from './topic/partitions.js';
import { Schemas } from './topic/schemas.js';
import { Settings } from './topic/settings.js';

/** @import { Topic } from '../lib/types.js' */

const TABS = [
  { path: '', label: 'Messages', content: Messages },
  { path: 'partitions', label: 'Partitions', content: Partitions },
  { path: 'settings', label: 'Settings', content: Settings },
  { path: 'schemas', label: 'Schemas', content: Schemas },
  { path: 'consumers', label: 'Consumers', content: Consumers },
  { path: 'transactions', label: 'Transactions', content: Transactions },
];

/** @param {{name: string}} props */
export default function TopicPage({ name }) {
  /** @type {Resource<Topic>} */
  const resource = useResource(pathOf('topics', name), 3);
  const topic = resource.data;
  const earlier = useEarlier(topic, 2);
  const { tab } = useStore(route);
  const current = TABS.find(({ path }) => path === tab) ?? TABS[0];

  const remove = () => openDialog(DeleteDialog, {
    noun: 'topic',
    name,
    effect: name === '_schemas'
      ? 'The schema registry loses all schemas, so records can no longer be decoded. New schemas will reuse their ids.'
      : 'All its records are removed from the brokers.',
    command: klamm('topic delete', [name]),
    remove: () => request('DELETE', pathOf('topics', name)).then(() => navigate('#/topics')),
  });
  const empty = () => openDialog(DeleteDialog, {
    noun: 'topic',
    name,
    empties: true,
    effect: `All its records are deleted, also from the archive${amount(topic?.records)}. Its settings and the offsets `
      + 'of groups stay.',
    command: klamm('topic empty', [name]),
    remove: () => request('DELETE', pathOf('topics', name, '/records')).then(() => navigate(location.hash)),
  });
  const actions = topic && html`
    <${Button} denied=${denial(topic, 'write', 'this topic')} onClick=${() => openDialog(Produce, { topic })}>
      Produce record
    <//>
    <${Button} kind="danger" denied=${denial(topic, 'delete', 'this topic')} onClick=${empty}>Empty topic<//>
    <${Button} kind="danger" denied=${denial(topic, 'delete', 'this topic')} onClick=${remove}>Delete topic<//>`;
  return html`
    <${Page} title=${name} parent="Topics" actions=${actions}>
      <${LoadState} of=${resource} />
      ${topic && html`
        <div class="bar ruled">
          <nav class="tabs" aria-label="Topic">
            ${TABS.map(({ path, label }) => html`
              <a href=${link(path ? ['topics', name, path] : ['topics', name])}
                aria-current=${path === current.path ? 'page' : undefined}>${label}</a>`)}
          </nav>
          <${Facts} of=${{
            'Records (about)': count(topic.records),
            'On disk': size(topic.bytes),
            'Records/s': decimal(rate(topic, earlier?.data, earlier?.seconds)),
            'Partitions': count(topic.partitions.length),
            'Replicas': count(topic.replication),
            'Health': health(topic),
          }} />
        </div>
        <${current.content} topic=${topic} />`}
    <//>`;
}

/** @param {number | null} [records] */
function amount(records) {
  return records == null ? '' : `: about ${count(records)} at the moment`;
}

/** @param {{topic: Topic}} props */
function Consumers({ topic }) {
  return html`<${GroupList} topic=${topic.topic} />`;
}

/** @param {{topic: Topic}} props */
function Transactions({ topic }) {
  return html`<${TransactionList} topic=${topic.topic} />`;
}
