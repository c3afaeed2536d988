// The sign-in dialog. It opens over the page and over other dialogs, which keep their state.

import { html } from '../vendor/preact.js';
import { signInPrompt } from '../lib/api.js';
import { session, signIn } from '../lib/session.js';
import { useStore } from '../lib/store.js';
import { Checkbox, Field, useFields } from './controls.js';
import { Dialog, FormDialog } from './dialog.js';

export function SignIn() {
  const prompt = useStore(signInPrompt);
  const current = useStore(session);
  if (!prompt) return null;
  const onClose = () => prompt.end(false);
  if (current?.can_sign_in !== false) return html`<${Credentials} onClose=${onClose} />`;
  return html`
    <${Dialog} title="Sign in" kind="narrow" onClose=${onClose}>
      <p>This broker needs a login, but accepts no passwords or tokens here. Use a client certificate.</p>
    <//>`;
}

/** @param {{onClose: () => void}} props */
function Credentials({ onClose }) {
  const [{ user, password, token, usesToken }, bind] = useFields({
    user: '',
    password: '',
    token: '',
    usesToken: false,
  });
  return html`
    <${FormDialog} title="Sign in" action="Sign in" kind="narrow" onClose=${onClose}
      onSubmit=${() => signIn(usesToken ? { token: token.trim() } : { user, password })}>
      <p class="hint">Use the same credentials as in your Kafka clients.</p>
      ${usesToken ? html`<${Field} label="Token" type="password" required ...${bind('token')} />` : html`
        <${Field} label="User" autocomplete="username" required ...${bind('user')} />
        <${Field} label="Password" type="password" autocomplete="current-password" required ...${bind('password')} />`}
      <${Checkbox} label="Use a token" ...${bind('usesToken')} />
    <//>`;
}
