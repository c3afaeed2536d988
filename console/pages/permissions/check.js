// Answers "may this user do that, and by which rule?".

import { html, useState } from '../../vendor/preact.js';
import { queryString, request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { Field, submits, useFields } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { Failure, Notice } from '../../parts/notices.js';
import { Section } from '../../parts/page.js';
import { text } from '../../parts/text.js';
import { OPERATIONS, RESOURCES, nameOf, principalOf, resourceOption } from './terms.js';

/** @typedef {{of?: object, verdict?: {allowed: boolean, rule: string}, error?: Error}} Answer */

export function Check() {
  const [fields, bind] = useFields({ user: '', operation: 'read', resource: 'topic', name: '', host: '' });
  const [answer, setAnswer] = useState(/** @type {Answer} */ ({}));
  const { user, resource, name, host } = fields;
  const operations = OPERATIONS[resource];
  const operation = operations.includes(fields.operation) ? fields.operation : operations[0];
  // An answer is shown only beside its own question.
  const { verdict, error } = answer.of === fields ? answer : /** @type {Answer} */ ({});

  function check() {
    const question = { principal: principalOf(user), operation, resource, name: nameOf(resource, name), host };
    request('GET', `/v1/acls/check${queryString(question)}`)
      .then((verdict) => setAnswer({ of: fields, verdict }), (error) => setAnswer({ of: fields, error }));
  }

  const command = klamm('acl check', [], { user, operation, ...resourceOption(resource, name), host });
  return html`
    <${Section} title="Check a permission">
      <form class="card stack" aria-label="Check a permission" onSubmit=${submits(check)}>
        <div class="fields">
          <${Field} label="User" required ...${bind('user')} />
          <${Field} label="Operation" kind="short" options=${operations} ...${bind('operation')} value=${operation} />
          <${Field} label="Resource" kind="short" options=${RESOURCES} ...${bind('resource')} />
          ${resource !== 'cluster' && html`<${Field} label="Name" required ...${bind('name')} />`}
          <${Field} label="Host" kind="short" placeholder="127.0.0.1" ...${bind('host')} />
          <div class="row"><button class="primary">Check</button></div>
        </div>
        <${Failure} error=${error} />
        ${verdict && html`
          <${Notice} tone=${verdict.allowed ? 'good' : 'bad'} role="alert">
            <b>${verdict.allowed ? 'Allowed' : 'Denied'}:</b> ${text(verdict.rule)}
          <//>
          <${Command} line=${command} />`}
      </form>
    <//>`;
}
