// The user of the console, and their permissions.

import { lostSince, request, signInPrompt } from './api.js';
import { refresh } from './resource.js';
import { Store, useStore } from './store.js';

/** @import { Session } from './types.js' */

export const session = new Store(/** @type {Session?} */ (null));

/** How often a user has signed out in this tab. */
export const signOuts = new Store(0);

// A login may have expired, or the broker may have restarted with other settings.
signInPrompt.watch(() => signInPrompt.value && loadSession());
lostSince.watch(() => lostSince.value ?? loadSession());

export function loadSession() {
  // The requests of the page report a failure.
  return request('GET', '/v1/session', { prompt: false }).then((loaded) => session.set(loaded), () => {});
}

/** @param {{user: string, password: string} | {token: string}} body */
export async function signIn(body) {
  session.set(await request('POST', '/v1/session', { body, prompt: false }));
  signInPrompt.value?.end(true);
  refresh();
}

export async function signOut() {
  await request('DELETE', '/v1/session', { prompt: false });
  await loadSession();
  signOuts.set(signOuts.value + 1);
}

/**
 * Why the user may not do something; `undefined` if they may.
 * @param {{may: string[]} | null | undefined} resource
 * @param {string} operation
 * @param {string} what Such as "this topic".
 */
export function denial(resource, operation, what) {
  return !resource || resource.may.includes(operation) ? undefined : `You need the permission ${operation} on ${what}.`;
}

/** @param {string} operation */
export function useClusterDenial(operation) {
  return denial(useStore(session), operation, 'the cluster');
}

/** @param {string} principal */
export function userName(principal) {
  return principal.replace(/^User:/, '');
}
