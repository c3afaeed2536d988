// The dialog that creates a topic.

import { html } from '../../vendor/preact.js';
import { request } from '../../lib/api.js';
import { klamm } from '../../lib/command.js';
import { link, navigate } from '../../lib/route.js';
import { Field, useFields } from '../../parts/controls.js';
import { FormDialog } from '../../parts/dialog.js';
import { withoutUnit } from './units.js';

export function CreateTopic() {
  const [fields, bind] = useFields({ topic: '', partitions: '', replication: '', settings: '' });
  const { partitions, replication } = fields;
  const topic = fields.topic.trim();
  const lines = fields.settings.split('\n').map((line) => line.trim()).filter(Boolean)
    .map((line) => line.replace(/^(.*?)\s*=\s*(.*)$/, (_, name, value) => `${name}=${withoutUnit(name, value)}`));

  async function create() {
    const body = {
      topic,
      partitions: partitions ? Number(partitions) : undefined,
      replication: replication ? Number(replication) : undefined,
      configs: Object.fromEntries(lines.map(setting)),
    };
    await request('POST', '/v1/topics', { body });
    navigate(link(['topics', topic]));
    return `Created the topic ${topic}.`;
  }

  const number = { type: 'number', min: 1, placeholder: "The cluster's default" };
  return html`
    <${FormDialog} title="Create topic" action="Create topic" onSubmit=${create}
      command=${klamm('topic create', [topic || 'NAME'], { partitions, replication, config: lines })}>
      <${Field} label="Name" required hint="Letters, digits, dots, underscores and hyphens." ...${bind('topic')} />
      <div class="fields">
        <${Field} label="Partitions" ...${number} ...${bind('partitions')} />
        <${Field} label="Replicas" ...${number} ...${bind('replication')} />
      </div>
      <${Field} label="Settings" rows="3" ...${bind('settings')}
        hint="One name=value per line, such as retention.ms=3d. remote.storage.enable=true archives it." />
    <//>`;
}

/** @param {string} line */
function setting(line) {
  const at = line.indexOf('=');
  if (at < 1) throw new Error(`a setting must have the form name=value: ${line}`);
  return [line.slice(0, at), line.slice(at + 1)];
}
