// The building blocks of a page.

import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { escapeControls } from '../lib/format.js';
import { changeQuery, route } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { text } from './text.js';

let isFirstPage = true;

/**
 * Sets the document's title, and moves the focus to the heading after a navigation.
 * @param {{title: string, parent?: string, actions?: View, children: View}} props
 */
export function Page({ title, parent, actions, children }) {
  const heading = useRef(/** @type {HTMLElement?} */ (null));
  useLayoutEffect(() => {
    document.title = `${escapeControls(title)} · Klamm`;
    if (!isFirstPage) {
      heading.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    }
    isFirstPage = false;
  }, [title]);
  return html`
    <div class="bar">
      <div class="title">
        ${parent && html`<a href="#/${parent.toLowerCase()}" aria-label="All ${parent.toLowerCase()}">${parent}</a>`}
        <h1 ref=${heading} tabindex="-1">${text(title)}</h1>
      </div>
      <div class="row">${actions}</div>
    </div>
    ${children}`;
}

/** @param {{title: View, actions?: View, children: View}} props */
export function Section({ title, actions, children }) {
  return html`
    <section class="stack">
      <div class="bar"><h2>${title}</h2><div class="row">${actions}</div></div>
      ${children}
    </section>`;
}

/** @param {{of: Record<string, View>}} props Values by their labels; `undefined` leaves one out. */
export function Facts({ of }) {
  const facts = Object.entries(of).filter(([, value]) => value !== undefined);
  return html`
    <dl class="facts">${facts.map(([label, value]) => html`<div><dt>${label}</dt><dd>${value}</dd></div>`)}</dl>`;
}

/** @param {{title?: string, children: View}} props */
export function Empty({ title, children }) {
  return html`<div class="empty stack">${title && html`<h2>${title}</h2>`}${children}</div>`;
}

/**
 * A field that filters a list, and the test for the list's names. The text is kept in the address.
 * @param {string} label
 * @returns {[View, (...names: string[]) => boolean]}
 */
export function useListFilter(label) {
  const { filter = '' } = useStore(route).query;
  const wanted = filter.trim().toLowerCase();
  const onInput = (/** @type {FieldEvent} */ event) => {
    changeQuery({ filter: event.currentTarget.value });
  };
  return [
    html`<input type="search" aria-label=${label} placeholder=${label} value=${filter} onInput=${onInput} />`,
    (...names) => names.some((name) => name.toLowerCase().includes(wanted)),
  ];
}
