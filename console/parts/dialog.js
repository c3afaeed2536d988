// Modal dialogs. They live outside the pages, so that new data cannot close them or change what was typed.

import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { escapeControls } from '../lib/format.js';
import { refresh } from '../lib/resource.js';
import { route } from '../lib/route.js';
import { Store, useStore } from '../lib/store.js';
import { Field, submits, useFields, useId } from './controls.js';
import { Command } from './copy.js';
import { Failure, announce } from './notices.js';
import { text } from './text.js';

const stack = new Store(/** @type {View[]} */ ([]));

route.watch(() => stack.set([]));

/**
 * @template P
 * @param {(props: P) => View} component
 * @param {P} props
 */
export function openDialog(component, props) {
  stack.set([...stack.value, html`<${component} ...${props} />`]);
}

function closeDialog() {
  stack.set(stack.value.slice(0, -1));
}

export function Dialogs() {
  return useStore(stack);
}

/** @param {{title: View, kind?: string, onClose?: () => void, children: View}} props */
export function Dialog({ title, kind, onClose = closeDialog, children }) {
  const id = useId();
  const element = useRef(/** @type {HTMLDialogElement?} */ (null));
  useLayoutEffect(() => {
    const dialog = /** @type {HTMLDialogElement} */ (element.current);
    const opener = /** @type {HTMLElement?} */ (document.activeElement);
    dialog.showModal();
    /** @type {HTMLElement?} */ (dialog.querySelector('input, select, textarea'))?.focus();
    return () => {
      dialog.close();
      (opener?.isConnected ? opener : document.querySelector('h1'))?.focus({ preventScroll: true });
    };
  }, []);
  return html`
    <dialog ref=${element} class=${kind} aria-labelledby=${id} onCancel=${submits(onClose)}>
      <div class="bar">
        <h2 id=${id}>${title}</h2>
        <button class="quiet" aria-label="Close" onClick=${onClose}>✕</button>
      </div>
      ${children}
    </dialog>`;
}

/**
 * A dialog that changes something. It stays open if `onSubmit` fails, or returns no message to announce.
 * @param {{title: View, action: string, onSubmit: () => Promise<string | void>, command?: string, kind?: string,
 *   isDangerous?: boolean, isReady?: boolean, onClose?: () => void, children: View}} props
 */
export function FormDialog({ action, onSubmit, command, isDangerous, isReady = true, children, ...dialog }) {
  const [{ isBusy, error }, setState] = useState(/** @type {{isBusy?: boolean, error?: Error}} */ ({}));
  const { onClose = closeDialog } = dialog;

  async function submit() {
    if (isBusy || !isReady) return;
    setState({ isBusy: true });
    const before = stack.value;
    try {
      const message = await onSubmit();
      setState({});
      if (!message) return;
      // The user may have closed this dialog meanwhile, and opened another.
      if (stack.value === before) onClose();
      announce(message);
      refresh();
    } catch (error) {
      setState({ error: /** @type {Error} */ (error) });
      if (stack.value !== before) announce(`${action} failed: ${/** @type {Error} */ (error).message}`);
    }
  }

  return html`
    <${Dialog} ...${dialog}>
      <form class="stack" onSubmit=${submits(submit)}>
        ${children}
        ${command && html`<${Command} line=${command} />`}
        <${Failure} error=${error} />
        <div class="row end">
          <button type="button" onClick=${onClose}>Cancel</button>
          <button class=${isDangerous ? 'primary danger' : 'primary'} aria-disabled=${isBusy || !isReady}>
            ${action}
          </button>
        </div>
      </form>
    <//>`;
}

/**
 * Asks for the name of something before it is deleted, or with `empties` its content.
 * @param {{noun: string, name: string, effect: string, command: string, remove: () => Promise<unknown>,
 *   empties?: boolean}} props
 */
export function DeleteDialog({ noun, name, effect, command, remove, empties }) {
  const [verb, done, does] = empties ? ['Empty', 'Emptied', 'empties'] : ['Delete', 'Deleted', 'deletes'];
  const [{ typed }, bind] = useFields({ typed: '' });
  // Escapes count as typed too, since control characters cannot be entered.
  const isReady = typed === name || typed === escapeControls(name);
  return html`
    <${FormDialog} title="${verb} ${noun}" action="${verb} ${noun}" command=${command} isDangerous isReady=${isReady}
      onSubmit=${() => remove().then(() => `${done} the ${noun} ${name}.`)}>
      <p>This ${does} <b>${text(name)}</b>. ${effect}</p>
      <${Field} label="Type the name to confirm" ...${bind('typed')} />
    <//>`;
}
