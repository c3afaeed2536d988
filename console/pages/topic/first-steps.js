// What a new user sees while the cluster has no topics.

import { html } from '../../vendor/preact.js';
import { Command } from '../../parts/copy.js';
import { Empty } from '../../parts/page.js';

export function FirstSteps() {
  return html`
    <${Empty} title="No topics yet">
      <p>
        A topic is a log of records. Create one with the button above, or connect any Kafka client. Topics that you
        have no permission for are not listed.
      </p>
      <p>From a terminal, create a topic, write a record and read it:</p>
      <${Command} line="klamm topic create greetings" />
      <${Command} line="echo hello | klamm produce greetings" />
      <${Command} line="klamm consume greetings --from beginning" />
    <//>`;
}
