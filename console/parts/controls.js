// Buttons and form fields.

import { html, useState } from '../vendor/preact.js';

/**
 * @import { View } from '../vendor/preact.js'
 * @typedef {Event & {currentTarget: HTMLInputElement}} FieldEvent
 */

let lastId = 0;

export function useId() {
  return useState(() => `id-${++lastId}`)[0];
}

/**
 * A button that is disabled if `denied` gives a reason. It then stays focusable, and shows the reason when pressed.
 * @param {{denied?: string, onClick: () => void, kind?: string, label?: string, children: View}} props
 */
export function Button({ denied, onClick, kind, label, children }) {
  const [explains, setExplains] = useState(false);
  return html`
    <button type="button" class=${kind} aria-label=${label} aria-disabled=${denied && 'true'} title=${denied}
      onClick=${denied ? () => setExplains(true) : () => onClick()} onBlur=${() => setExplains(false)}>
      ${children}
    </button>
    ${explains && denied && html`<div class="toast" role="alert"><p>${denied}</p></div>`}`;
}

/**
 * The state of a form. `bind(name)` returns the properties that connect a field to it.
 * @template {Record<string, string | boolean>} T
 * @param {T} initial
 * @returns {[T, (name: keyof T) => object, (changes: Partial<T>) => void]}
 */
export function useFields(initial) {
  const [values, setValues] = useState(initial);
  const change = (/** @type {object} */ changes) => setValues((last) => ({ ...last, ...changes }));
  const bind = (/** @type {keyof T} */ name) => {
    const property = typeof values[name] === 'boolean' ? 'checked' : 'value';
    const onInput = (/** @type {FieldEvent} */ event) => change({ [name]: event.currentTarget[property] });
    return { [property]: values[name], onInput };
  };
  return [values, bind, change];
}

/**
 * A labelled input. With `options` it is a select, and with `rows` a text area.
 * @param {{label: View, hint?: View, kind?: string, options?: (string | string[])[], rows?: number}} props An
 *   option is a value, or a value and its label. Other properties go to the element.
 */
export function Field({ label, hint, kind = '', options, ...rest }) {
  const id = useId();
  const tag = options ? 'select' : rest.rows ? 'textarea' : 'input';
  const choices = options?.map((option) => [option].flat());
  return html`
    <div class="field ${kind}">
      <label for=${id}>${label}</label>
      <${tag} id=${id} aria-describedby=${hint ? `${id}-hint` : undefined} autocomplete="off" autocapitalize="off"
        spellcheck=${false} ...${rest}>
        ${choices?.map(([value, name]) => html`<option value=${value}>${name ?? value}</option>`)}
      <//>
      ${hint && html`<div class="hint" id="${id}-hint">${hint}</div>`}
    </div>`;
}

/** @param {{label: View}} props Other properties go to the element. */
export function Checkbox({ label, ...rest }) {
  return html`<label class="checkbox"><input type="checkbox" ...${rest} />${label}</label>`;
}

/**
 * The handler of a form that is never sent by the browser.
 * @param {() => unknown} action
 */
export function submits(action) {
  return (/** @type {Event} */ event) => {
    event.preventDefault();
    action();
  };
}
