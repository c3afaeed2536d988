// A table that can be sorted, and that shows long lists in parts.

import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { count } from '../lib/format.js';

/**
 * @template T
 * @typedef {object} Column
 * @property {string} name
 * @property {(row: T) => View} cell
 * @property {(row: T) => string | number | null | undefined} [sort] Makes the column sortable by this value.
 * @property {string} [kind] The class of its cells: `number`, `actions`, `mono` or `wraps`.
 */

const ROWS_PER_STEP = 200;

/**
 * A sortable column of numbers.
 * @template T
 * @param {string} name
 * @param {(row: T) => number | null | undefined} value
 * @param {(value: number | null | undefined) => View} [format]
 * @returns {Column<T>}
 */
export function numbers(name, value, format = count) {
  return { name, kind: 'number', sort: value, cell: (row) => format(value(row)) };
}

/**
 * The first column names the row.
 * @template T
 * @param {{caption: string, columns: Column<T>[], rows: T[], id?: (row: T) => string, empty?: View}} props `id`
 *   keeps the focus in a row when others come and go.
 */
export function Table({ caption, columns, rows, id, empty = 'None.' }) {
  const [order, setOrder] = useState({ name: '', sign: 1 });
  const [limit, setLimit] = useState(ROWS_PER_STEP);
  const sort = columns.find(({ name }) => name === order.name)?.sort;
  const sorted = sort ? rows.toSorted((a, b) => order.sign * compare(sort(a), sort(b))) : rows;

  // If the focused button has gone with its row, the keyboard continues at the table.
  const box = useRef(/** @type {HTMLElement?} */ (null));
  const hadFocus = box.current?.contains(document.activeElement);
  useLayoutEffect(() => {
    if (hadFocus && document.activeElement === document.body) box.current?.focus({ preventScroll: true });
  });

  function heading(/** @type {Column<T>} */ { name, kind, sort }) {
    const isSorted = name === order.name;
    const direction = order.sign > 0 ? 'ascending' : 'descending';
    const onClick = () => setOrder({ name, sign: isSorted ? -order.sign : kind === 'number' ? -1 : 1 });
    const label = kind === 'actions' ? html`<span class="unseen">${name}</span>` : name;
    return html`
      <th scope="col" class=${kind} aria-sort=${isSorted ? direction : undefined}>
        ${sort ? html`<button type="button" onClick=${onClick}>${name}</button>` : label}
      </th>`;
  }

  const cells = (/** @type {T} */ row) => columns.map(({ kind, cell }, index) => (
    index ? html`<td class=${kind}>${cell(row)}</td>` : html`<th scope="row" class=${kind}>${cell(row)}</th>`
  ));
  return html`
    <div ref=${box} class="table" role="group" aria-label=${caption} tabindex="0">
      <table>
        <caption class="unseen">${caption}</caption>
        <thead><tr>${columns.map(heading)}</tr></thead>
        <tbody>
          ${sorted.slice(0, limit).map((row) => html`<tr key=${id?.(row)}>${cells(row)}</tr>`)}
          ${!rows.length && html`<tr><td class="hint" colspan=${columns.length}>${empty}</td></tr>`}
        </tbody>
      </table>
    </div>
    ${rows.length > limit && html`
      <div class="row">
        <button type="button" onClick=${() => setLimit(limit + ROWS_PER_STEP)}>Show more</button>
        <small>${count(limit)} of ${count(rows.length)} rows</small>
      </div>`}`;
}

/**
 * Unknown values come first.
 * @param {string | number | null | undefined} a
 * @param {string | number | null | undefined} b
 */
export function compare(a, b) {
  if (a == null || b == null) return Number(a != null) - Number(b != null);
  return Number(a > b) - Number(a < b);
}
