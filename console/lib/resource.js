// Keeps the response of a request up to date while the tab is visible.

import { useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';
import { ApiError, request } from './api.js';
import { Store } from './store.js';

/**
 * @template T
 * @typedef {{data?: T, error?: ApiError}} Resource Has both if the last request failed, but an earlier one did not.
 */

const revision = new Store(0);

/** Whether the user can see this tab. */
export const isVisible = new Store(!document.hidden);

document.addEventListener('visibilitychange', () => isVisible.set(!document.hidden));

/** Loads all resources again, after a change. */
export function refresh() {
  revision.set(revision.value + 1);
}

/**
 * @param {string} path
 * @param {number | ((data: any) => number)} [seconds] The pause between requests, which may depend on the last
 *   response; 0 for no polling.
 * @param {object} [body] Makes it a POST, for a question that changes nothing. Another object asks again.
 * @returns {Resource<any>}
 */
export function useResource(path, seconds = 5, body = undefined) {
  const [state, setState] = useState(/** @type {Resource<any> & {path?: string}} */ ({}));
  useLayoutEffect(() => {
    let running = new AbortController();
    let timer = 0;
    let prompt = true;

    function cancel() {
      running.abort();
      clearTimeout(timer);
    }

    async function load() {
      cancel();
      if (!isVisible.value) return;
      const { signal } = (running = new AbortController());
      const { data, error } = await request(body ? 'POST' : 'GET', path, { body, signal, prompt }).then(
        (data) => ({ data, error: undefined }),
        (error) => ({ data: undefined, error }),
      );
      if (signal.aborted) return;
      // A user who has closed the sign-in dialog is not asked again by each poll.
      prompt = error?.status !== 401;
      const keepsData = error && ![403, 404].includes(error.status);
      setState((last) => ({ path, error, data: keepsData && last.path === path ? last.data : data }));
      const pause = typeof seconds === 'number' ? seconds : seconds(data);
      if (pause) timer = setTimeout(load, pause * 1000);
    }

    load();
    const ends = [cancel, revision.watch(load), isVisible.watch(load)];
    return () => ends.forEach((end) => end());
  }, [path, seconds, body]);
  return state.path === path ? state : {};
}

/**
 * An earlier value of polled data, and how many seconds before the current one it arrived.
 * @template T
 * @param {T | undefined} data
 * @param {number} polls How far to look back, at most.
 * @returns {{data: T, seconds: number} | undefined}
 */
export function useEarlier(data, polls) {
  const samples = useRef(/** @type {{data: T, time: number}[]} */ ([]));
  return useMemo(() => {
    if (!data) return undefined;
    const time = performance.now();
    const [oldest] = samples.current;
    samples.current = [...samples.current, { data, time }].slice(-polls);
    return oldest && time - oldest.time >= 1000 ? { ...oldest, seconds: (time - oldest.time) / 1000 } : undefined;
  }, [data]);
}
