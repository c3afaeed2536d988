// Copying to the clipboard, and the command that does the same as a view or an action.

import { html, useEffect, useState } from '../vendor/preact.js';
import { Button } from './controls.js';

/** @param {{content: string, what: string, short?: boolean, denied?: string}} props `short` shows only "Copy". */
export function Copy({ content, what, short, denied }) {
  const [result, setResult] = useState('');
  useEffect(() => {
    const timer = result ? setTimeout(() => setResult(''), 2000) : undefined;
    return () => clearTimeout(timer);
  }, [result]);
  const onClick = async () => setResult((await copy(content)) ? 'Copied' : 'Not copied');
  return html`
    <${Button} kind="small" label="Copy ${what}" denied=${denied} onClick=${onClick}>
      ${result || (short ? 'Copy' : `Copy ${what}`)}
    <//>
    <span class="unseen" aria-live="polite">${result}</span>`;
}

/** @param {{line: string}} props */
export function Command({ line }) {
  return html`<div class="command"><code>${line}</code><${Copy} content=${line} what="command" short /></div>`;
}

/** @param {string} content */
async function copy(content) {
  try {
    await navigator.clipboard.writeText(content);
    return true;
  } catch {
    // Pages from other machines have no `navigator.clipboard` without TLS.
    const fill = (/** @type {ClipboardEvent} */ event) => {
      event.clipboardData?.setData('text/plain', content);
      event.preventDefault();
    };
    document.addEventListener('copy', fill);
    const isCopied = document.execCommand('copy');
    document.removeEventListener('copy', fill);
    return isCopied;
  }
}
