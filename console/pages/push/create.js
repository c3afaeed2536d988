// The dialog that creates a subscription, and then shows its secret.

import { html, useState } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { refresh } from '../../lib/resource.js';
import { Checkbox, Field, useFields } from '../../parts/controls.js';
import { Copy } from '../../parts/copy.js';
import { Dialog, FormDialog } from '../../parts/dialog.js';

export function CreateSubscription() {
  const [fields, bind] = useFields({ name: '', topic: '', to: '', dead: '', concurrency: '', batch: '', hasOld: false });
  const [secret, setSecret] = useState('');
  const [name, topic, to, dead] = [fields.name, fields.topic, fields.to, fields.dead].map((typed) => typed.trim());
  const [concurrency, batch] = [fields.concurrency, fields.batch].map((typed) => (typed ? Number(typed) : null));
  const options = { topic, to, concurrency, batch, from: fields.hasOld ? 'beginning' : null };

  async function create() {
    const created = await request('POST', '/v1/push', { body: { name, ...options, dead_letters: dead || null } });
    if (!to.startsWith('http')) return `Created the subscription ${name}.`;
    setSecret(created.secret);
    refresh();
  }

  if (secret) {
    return html`
      <${Dialog} title="Subscription created">
        <p>Its calls are signed with this secret, as Standard Webhooks says:</p>
        <p><code>${secret}</code> <${Copy} content=${secret} what="secret" /></p>
      <//>`;
  }
  return html`
    <${FormDialog} title="Create subscription" action="Create subscription" onSubmit=${create}
      command=${klamm('push create', [name || 'NAME'], { ...options, 'dead-letters': dead })}>
      <div class="fields">
        <${Field} label="Name" required ...${bind('name')} />
        <${Field} label="Topic" required ...${bind('topic')} />
      </div>
      <${Field} label="Destination" hint="A URL, or lambda:REGION:FUNCTION" required ...${bind('to')} />
      <div class="fields">
        <${Field} label="Calls at a time" type="number" min="1" placeholder="16" ...${bind('concurrency')} />
        <${Field} label="Records in a call" type="number" min="1" placeholder=${/^(lambda|arn):/.test(to) ? 100 : 1}
          ...${bind('batch')} />
      </div>
      <${Field} label="Dead-letter topic" hint="Without one, a bad record is tried forever" ...${bind('dead')} />
      <${Checkbox} label="Also deliver the existing records" ...${bind('hasOld')} />
    <//>`;
}
