// The dialog that creates a replay. By default, it covers the last full hour.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { fieldTime, isoTime, zone } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { useClusterDenial } from '../../lib/session.js';
import { Checkbox, Field, useFields, useId } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';
import { Notice } from '../../parts/notices.js';

const HOUR = 3_600_000;

/** @param {{topic?: string, from?: string, until?: string}} props */
export function CreateReplay(props) {
  /** @type {Resource<{topics: {topic: string}[]}>} */
  const { data } = useResource('/v1/topics', 0);
  const denied = useClusterDenial('alter');
  const list = useId();
  const thisHour = new Date().setMinutes(0, 0, 0);
  const [fields, bind] = useFields({
    topic: props.topic ?? '',
    to: '',
    name: '',
    from: fieldTime(props.from ?? thisHour - HOUR),
    until: fieldTime(props.until ?? (props.from ? Date.now() : thisHour)),
    rate: '',
    createsTarget: true,
  });
  const topic = fields.topic.trim();
  const to = fields.to.trim() || `${topic || 'TOPIC'}.replay`;
  const name = fields.name.trim() || `${topic || 'TOPIC'}-${fields.from.replace(/[-:]/g, '')}`;
  const [from, until] = [fields.from, fields.until].map(isoTime);
  const options = { to, name, from, until, rate: fields.rate || undefined };

  async function create() {
    if (from >= until) throw new Error('the window must end after it begins');
    await request('POST', '/v1/replays', { body: { topic, ...options, create_target: fields.createsTarget } });
    return `Created the replay ${name}.`;
  }

  const time = { type: 'datetime-local', step: 1, required: true, kind: 'time' };
  return html`
    <${FormDialog} title="Create replay" action="Create replay" onSubmit=${create} isReady=${!denied}
      command=${klamm('replay create', [topic || 'TOPIC'], { ...options, 'create-target': fields.createsTarget })}>
      <datalist id=${list}>${data?.topics.map((one) => html`<option value=${one.topic} />`)}</datalist>
      <div class="fields">
        <${Field} label="Source topic" list=${list} required ...${bind('topic')} />
        <${Field} label="Target topic" list=${list} placeholder=${to} ...${bind('to')} />
      </div>
      <div class="fields">
        <${Field} label="From (${zone()})" ...${time} ...${bind('from')} />
        <${Field} label="Until (${zone()})" ...${time} ...${bind('until')} />
      </div>
      <div class="fields">
        <${Field} label="Name" placeholder=${name} ...${bind('name')} />
        <${Field} label="Records per second" type="number" min="1" placeholder="No limit" ...${bind('rate')} />
      </div>
      <${Checkbox} label="Create the target topic if it does not exist" ...${bind('createsTarget')} />
      <p class="hint">All records of the window are copied. The conditions of a search do not apply.</p>
      ${denied && html`<${Notice}>${denied}<//>`}
    <//>`;
}
