// A chart of one series on one broker, with the same figures as a table.

import { html, useState } from '../../vendor/preact.js';
import { UNKNOWN, decimal, plural, time } from '../../lib/format.js';
import { Table, numbers } from '../../parts/table.js';

/**
 * @import { Latency, Series } from '../../lib/types.js'
 * @typedef {{low: number, high: number}} Scale The powers of ten at the bottom and the top, in milliseconds.
 */

const MINUTE = 60_000;

/** The times that a chart can span, in minutes. Each is even, so that the label in the middle is a whole minute. */
const SPANS = [2, 4, 10, 20, 30, 60];

/** The percentiles, and the classes of their lines. */
const LINES = /** @type {const} */ ([['p50', 'median'], ['p99', 'high'], ['p99.9', 'highest']]);

/** @type {Column<Series['points'][number]>[]} */
const COLUMNS = [
  { name: 'Time', cell: (point) => time(point.time).slice(11) },
  numbers('Count', (point) => point.count),
  ...LINES.map(([name]) => numbers(name, (/** @type {Series['hour']} */ point) => point[name], latency)),
];

/**
 * @param {Series[]} all
 * @returns {Scale}
 */
export function scaleOf(all) {
  const values = all.flatMap(({ points }) => points.flatMap((point) => [point.p50 ?? 0, point['p99.9'] ?? 0]));
  const powers = values.filter((value) => value > 0).map(Math.log10);
  if (!powers.length) return { low: -1, high: 1 };
  const low = Math.floor(Math.min(...powers));
  return { low, high: Math.max(low + 1, Math.ceil(Math.max(...powers))) };
}

/**
 * The shortest span that shows all measurements, so that the charts of a new cluster are not mostly empty.
 * @param {Latency[]} brokers
 */
export function spanMinutes(brokers) {
  const ages = brokers.flatMap(({ now, series }) => (
    series.map(({ points }) => now - (points.find((point) => point.count > 0)?.time ?? now))
  ));
  return SPANS.find((minutes) => minutes * MINUTE >= Math.max(...ages)) ?? Math.max(...SPANS);
}

/** @param {{title: string, broker: number, now: number, minutes: number, series: Series, scale: Scale}} props */
export function Chart({ title, broker, now, minutes, series: { hour, points }, scale: { low, high } }) {
  const [showsTable, setShowsTable] = useState(false);
  const label = `${title} latency of broker ${broker}`;
  const span = minutes * MINUTE;
  const powers = Array.from({ length: high - low + 1 }, (_, index) => low + index);
  // Both coordinates are percentages.
  const x = (/** @type {number} */ millis) => Math.max(0, 100 - (100 * (now - millis)) / span).toFixed(2);
  const y = (/** @type {number} */ power) => Math.min(100, (100 * (high - power)) / (high - low)).toFixed(2);

  // A step without requests leaves a gap. `h0` draws a point that has no neighbours.
  const path = (/** @type {typeof LINES[number][0]} */ name) => points.map((point, index) => {
    const value = point[name];
    if (value === null) return '';
    return `${points[index - 1]?.[name] == null ? 'M' : 'L'}${x(point.time)} ${y(Math.log10(value))}h0`;
  }).join('');

  return html`
    <div class="card stack">
      <div class="bar">
        <h3>Broker ${broker}</h3>
        <div class="row">
          ${LINES.map(([name, kind]) => html`
            <small>
              <svg class="legend" aria-hidden="true"><path class=${kind} d="M1 4h12" /></svg>
              ${name} <b>${latency(hour[name])}</b>
            </small>`)}
        </div>
      </div>
      <div class="chart" role="img" aria-label="${label} in the last ${minutes} minutes; the table below has the figures">
        <div class="levels">${powers.map((power) => html`<span>${latency(10 ** power)}</span>`)}</div>
        <svg viewBox="0 0 100 100" preserveAspectRatio="none">
          <path class="grid" d=${powers.map((power) => `M0 ${y(power)}H100`).join('')} />
          ${LINES.map(([name, kind]) => html`<path class=${kind} d=${path(name)} />`)}
        </svg>
        <div class="times">${[1, 0.5, 0].map((ago) => html`<span>${time(now - ago * span).slice(11, 16)}</span>`)}</div>
      </div>
      <details onToggle=${(/** @type {{target: HTMLDetailsElement}} */ event) => setShowsTable(event.target.open)}>
        <summary>Table of ${plural(hour.count, 'measurement')}<span class="unseen">: ${label}</span></summary>
        ${showsTable && html`
          <${Table} caption=${label} columns=${COLUMNS} rows=${points.filter((point) => point.count).reverse()} />`}
      </details>
    </div>`;
}

/** @param {number | null | undefined} millis */
function latency(millis) {
  if (millis == null) return UNKNOWN;
  if (millis >= 1000) return `${decimal(millis / 1000)} s`;
  return millis < 1 ? `${decimal(millis * 1000)} µs` : `${decimal(millis)} ms`;
}
