// The ports on which brokers take the records of devices.

import { html } from '../vendor/preact.js';
import { count } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { Command } from '../parts/copy.js';
import { LoadState } from '../parts/notices.js';
import { Empty, Page } from '../parts/page.js';
import { Table, numbers } from '../parts/table.js';
import { text } from '../parts/text.js';

/** @import { DevicePort } from '../lib/types.js' */

/** @type {Column<DevicePort>[]} */
const COLUMNS = [
  { name: 'Address', kind: 'mono', cell: ({ urls }) => text(urls.join(', ')) },
  numbers('Broker', ({ broker }) => broker, String),
  numbers('Connections', ({ connections }) => connections),
  numbers('Records', ({ records }) => records),
  {
    name: 'Refusals',
    kind: 'wraps',
    cell: ({ refusals }) =>
      Object.entries(refusals).map(([reason, times]) => `${count(times)} ${reason.replace('_', ' ')}`).join(', ') || 'none',
  },
];

export default function Devices() {
  /** @type {Resource<{ports: DevicePort[]}>} */
  const resource = useResource('/v1/devices', 2);
  const ports = resource.data?.ports;
  return html`
    <${Page} title="Devices">
      <${LoadState} of=${resource} />
      ${ports?.length === 0 && html`
        <${Empty} title="No ports for devices">
          <p>
            Devices can write over HTTP, MQTT, and the APIs of Firehose and Kinesis. Start the brokers
            with <code>klamm.ingest.listeners</code> or <code>klamm.mqtt.listeners</code>.
          </p>
        <//>`}
      ${!!ports?.length && html`
        <${Table} caption="Ports" columns=${COLUMNS} rows=${ports}
          id=${(/** @type {DevicePort} */ row) => `${row.broker} ${row.urls}`} />
        <p class="hint">Records and refusals are counted since the start of each broker.</p>`}
      <${Command} line="klamm devices" />
    <//>`;
}
