// The latencies of the last hour, for each series and broker.

import { html } from '../vendor/preact.js';
import { klamm } from '../lib/command.js';
import { zone } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { Command } from '../parts/copy.js';
import { LoadState } from '../parts/notices.js';
import { Page, Section } from '../parts/page.js';
import { Chart, scaleOf, spanMinutes } from './latency/chart.js';

/** @import { Latency } from '../lib/types.js' */

const SERIES = [
  ['produce', 'Produce', 'from a request to its response'],
  ['fetch', 'Fetch', 'requests that did not wait for records'],
  ['turn', 'Turn', 'handling everything that became ready at once'],
  ['write', 'Write', 'batches to the page cache'],
  ['fsync', 'Fsync', 'logs to the disk, in the background'],
];

export default function LatencyPage() {
  /** @type {Resource<{brokers: Latency[]}>} */
  const resource = useResource('/v1/latency', 10);
  const brokers = resource.data?.brokers;
  const minutes = spanMinutes(brokers ?? []);
  const legend = brokers && html`<small>Last ${minutes} minutes · logarithmic scales · times in ${zone()}</small>`;
  return html`
    <${Page} title="Latency" actions=${legend}>
      <${LoadState} of=${resource} />
      ${brokers && SERIES.map(([name, title, meaning]) => {
        const charts = brokers.flatMap(({ broker, now, series: all }) => (
          all.filter((series) => series.name === name).map((series) => ({ broker, now, minutes, series }))
        ));
        // All brokers share a scale, so that a slow one stands out.
        const scale = scaleOf(charts.map(({ series }) => series));
        return html`
          <${Section} title=${html`${title} <small>${meaning}</small>`}>
            <div class="cards">
              ${charts.map((chart) => html`<${Chart} key=${chart.broker} title=${title} scale=${scale} ...${chart} />`)}
            </div>
          <//>`;
      })}
      <${Command} line=${klamm('cluster latency')} />
    <//>`;
}
