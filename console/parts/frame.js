// The header and the footer around each page.

import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { askToSignIn } from '../lib/api.js';
import { route } from '../lib/route.js';
import { session, signOut, userName } from '../lib/session.js';
import { useStore } from '../lib/store.js';
import { announce } from './notices.js';
import { text } from './text.js';

const SECTIONS = [
  'Overview', 'Topics', 'Schemas', 'Groups', 'Brokers', 'Latency', 'Cost', 'Devices', 'Push', 'Mirrors', 'Replays',
  'Archive', 'Permissions',
];
const THEME_KEY = 'klamm.theme';

export function Header() {
  const { section } = useStore(route);
  const skip = (/** @type {Event} */ event) => {
    event.preventDefault();
    document.querySelector('h1')?.focus();
  };
  return html`
    <header>
      <a class="skip" href="#/" onClick=${skip}>Skip to content</a>
      <a class="brand" href="#/overview"><img src="console/icon.svg" alt="" width="22" height="22" />Klamm</a>
      <nav class="tabs" aria-label="Main">
        ${SECTIONS.map((label) => {
          const path = label.toLowerCase();
          return html`<a href="#/${path}" aria-current=${path === section ? 'page' : undefined}>${label}</a>`;
        })}
      </nav>
      <div class="row"><${Account} /><${ThemeSwitch} /></div>
    </header>`;
}

export function Footer() {
  const current = useStore(session);
  const facts = current?.version ? [
    `Klamm ${current.version}`,
    `served by broker ${current.broker}`,
    current.cluster && `cluster ${current.cluster}`,
  ] : [];
  return html`<footer>${facts.filter(Boolean).join(' · ')}</footer>`;
}

function Account() {
  const current = useStore(session);
  if (!current) return null;
  const { user, signed_in, can_sign_in } = current;
  const isNamed = user && user !== 'User:ANONYMOUS';
  const leave = () => signOut().catch((error) => announce(`You are still signed in: ${error.message}`));
  return html`
    <span class="account">
      ${isNamed ? html`<span class="unseen">Signed in as </span>${text(userName(user))}` : user && 'Anonymous'}
    </span>
    ${(signed_in || can_sign_in) && html`
      <button class="small" onClick=${signed_in ? leave : askToSignIn}>Sign ${signed_in ? 'out' : 'in'}</button>`}`;
}

function ThemeSwitch() {
  const [theme, setTheme] = useState(() => withStorage((storage) => storage.getItem(THEME_KEY)) ?? 'auto');
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
    withStorage((storage) => storage.setItem(THEME_KEY, theme));
  }, [theme]);
  const onInput = (/** @type {FieldEvent} */ event) => setTheme(event.currentTarget.value);
  return html`
    <select class="small quiet" aria-label="Theme" value=${theme} onInput=${onInput}>
      <option value="auto">Auto</option>
      <option value="light">Light</option>
      <option value="dark">Dark</option>
    </select>`;
}

/**
 * Browsers that block site data throw on any use of the storage. The theme then lasts until the next reload.
 * @template T
 * @param {(storage: Storage) => T} use
 */
function withStorage(use) {
  try {
    return use(localStorage);
  } catch {
    return undefined;
  }
}
