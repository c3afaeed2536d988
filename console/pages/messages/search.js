// Runs a search as a series of streamed requests, each of which continues at the cursor of the one before.

import { ApiError, pathOf, queryString, streamLines } from '../../lib/api.js';
import { isVisible } from '../../lib/resource.js';
import { Store } from '../../lib/store.js';
import { ROWS_MAX } from './query.js';

/**
 * @import { HeldEvent, KafkaRecord, PlanEvent, ProblemEvent, ProgressEvent } from '../../lib/types.js'
 * @typedef {object} SearchState
 * @property {'running' | 'waiting' | 'hidden' | 'stopped' | 'failed' | NonNullable<ProgressEvent['reason']>} phase
 * @property {KafkaRecord[]} records The last `ROWS_MAX`, in the order of their arrival.
 * @property {number} found Includes the records that were dropped.
 * @property {number} searched Offsets, in all runs.
 * @property {number} deleted Offsets that were gone before they could be searched, in all runs.
 * @property {number} undecoded Records that might match if they could be decoded, in all runs.
 * @property {ProblemEvent[]} problems Those of the last run.
 * @property {PlanEvent} [plan] That of the first run.
 * @property {HeldEvent} [held]
 * @property {boolean} [hasSkipped]
 * @property {Error} [error]
 */

const BYTES_PER_RUN = 2 ** 30;
const PREVIEW_BYTES = 512;

/** A live view that gets this many records within `QUICK_RUN` milliseconds pauses, and skips to the newest ones. */
const LIVE_RECORDS_PER_RUN = 2000;
const QUICK_RUN = 1000;

/** How long a live view waits before it tries a broker or a partition again, in milliseconds. */
const RETRY_PAUSE = 2000;

/** The shortest time between two updates of the page, in milliseconds. */
const UPDATE_INTERVAL = 200;

export class Search {
  /** @type {SearchState} */
  #state = { phase: 'running', records: [], found: 0, searched: 0, deleted: 0, undecoded: 0, problems: [] };
  /** @type {string?} */
  #cursor = null;
  /**
   * The last offset received from each partition. A resumed run repeats the records after its cursor.
   * @type {Map<number, number>}
   */
  #received = new Map();
  #running = new AbortController();
  #timer = 0;
  #wasCut = false;
  /** The last progress of the current run. */
  #progress = { deleted: 0, undecoded: 0 };

  /** The state for the page, which follows the real one within `UPDATE_INTERVAL`. */
  shown = new Store(this.#state);

  /**
   * @param {string} topic
   * @param {import('./query.js').Scope} scope
   */
  constructor(topic, scope) {
    this.path = pathOf('topics', topic, '/records');
    this.scope = scope;
  }

  /** Starts the search, which pauses while the tab is hidden. Returns a function that ends it. */
  start() {
    const unwatch = isVisible.watch(() => {
      if (['running', 'waiting', 'hidden'].includes(this.#state.phase)) this.resume();
    });
    this.resume();
    return () => {
      unwatch();
      this.stop();
    };
  }

  stop() {
    this.#running.abort();
    this.#show({ phase: 'stopped' });
  }

  /** @param {boolean} [isRetry] Keeps the state that is shown until the broker answers. */
  async resume(isRetry) {
    this.#running.abort();
    if (!isVisible.value) return this.#show({ phase: 'hidden' });
    const { signal } = (this.#running = new AbortController());
    if (!isRetry) this.#show({ phase: 'running', problems: [], error: undefined });
    try {
      while (await this.#run(signal));
    } catch (error) {
      if (signal.aborted) return;
      this.#running.abort();
      this.#running = new AbortController();
      const mayPass = error instanceof ApiError && [0, 429, 503].includes(error.status);
      if (this.scope.isLive && mayPass) this.#retry(error.status ? error : undefined);
      else this.#show({ phase: 'failed', error: /** @type {Error} */ (error) });
    }
  }

  /**
   * Continues a live view at its cursor after a pause, unless the user stops it.
   * @param {Error} [error] The broker's reason for a refusal.
   */
  #retry(error) {
    const { signal } = this.#running;
    this.#show({ phase: 'waiting', error });
    setTimeout(() => signal.aborted || this.resume(true), RETRY_PAUSE);
  }

  /**
   * Makes one request. Resolves to whether another one follows.
   * @param {AbortSignal} signal
   */
  async #run(signal) {
    const started = performance.now();
    /** @type {ProgressEvent | undefined} */
    let end;
    let hasAnswered = false;
    let problemSince;
    for await (const lines of streamLines(this.#nextRequest(), signal)) {
      signal.throwIfAborted();
      end = this.#receive(lines) ?? end;
      hasAnswered = true;
      // The broker gives up a partition that it cannot read, but the cursor still has it.
      if (this.scope.isLive && lines.some(({ event }) => event === 'problem')) problemSince ??= performance.now();
      if (!end && performance.now() - (problemSince ?? Infinity) > RETRY_PAUSE) return true;
    }
    signal.throwIfAborted();
    const wasQuick = performance.now() - started < QUICK_RUN;
    if (!end) {
      // The broker cuts a response when the login expires. The next request then asks for a new one.
      if (hasAnswered && (!wasQuick || !this.#wasCut)) return (this.#wasCut = true);
      throw new ApiError(0, { error: 'the connection to the broker was lost' });
    }
    this.#wasCut = false;
    if (this.scope.isLive && end.reason === 'incomplete') {
      this.#retry();
      return false;
    }
    if (!this.scope.isLive || end.reason !== 'limit') {
      this.#show({ phase: end.cursor || end.reason === 'incomplete' ? end.reason : 'finished' });
      return false;
    }
    if (wasQuick) {
      this.#cursor = null;
      this.#show({ hasSkipped: true });
      await new Promise((resolve) => setTimeout(resolve, QUICK_RUN));
    }
    return true;
  }

  #nextRequest() {
    const { conditions, range, isolation, order, isLive, tail } = this.scope;
    const from = this.#state.hasSkipped ? `-${tail || 1}` : range.from;
    return this.path + queryString({
      ...conditions,
      ...(this.#cursor ? { cursor: this.#cursor } : { ...range, from }),
      isolation,
      order,
      follow: isLive,
      limit: isLive ? LIVE_RECORDS_PER_RUN : ROWS_MAX,
      max_bytes: BYTES_PER_RUN,
      preview: PREVIEW_BYTES,
      decode: true,
      events: true,
    });
  }

  /**
   * Returns the end event, if it is among the lines.
   * @param {(KafkaRecord | PlanEvent | ProgressEvent | ProblemEvent | HeldEvent)[]} lines
   */
  #receive(lines) {
    const state = { ...this.#state };
    const fresh = [];
    let end;
    for (const line of lines) {
      if (!('event' in line)) {
        const last = this.#received.get(line.partition);
        if (last !== undefined && (this.scope.order ? line.offset >= last : line.offset <= last)) continue;
        this.#received.set(line.partition, line.offset);
        fresh.push(line);
      } else if (line.event === 'problem') {
        state.problems = [...state.problems.filter(({ partition }) => partition !== line.partition), line];
      } else if (line.event === 'held') {
        state.held = line;
      } else if (line.event === 'plan') {
        // A live view hears again of what still holds it up.
        const anew = { phase: 'running', problems: [], held: undefined, error: undefined };
        if (this.scope.isLive) Object.assign(state, anew);
        this.#cursor = line.cursor;
        this.#progress = { deleted: 0, undecoded: 0 };
        state.plan ??= line;
      } else {
        this.#cursor = line.cursor;
        state.searched = Math.max(0, (state.plan?.total ?? 0) - (line.total - line.searched));
        state.deleted += line.deleted - this.#progress.deleted;
        state.undecoded += line.undecoded - this.#progress.undecoded;
        this.#progress = line;
        if (line.event === 'end') end = line;
      }
    }
    if (fresh.length) state.records = [...state.records, ...fresh].slice(-ROWS_MAX);
    state.found += fresh.length;
    this.#state = state;
    this.#timer ||= setTimeout(() => this.#show({}), UPDATE_INTERVAL);
    return end;
  }

  /** @param {Partial<SearchState>} changes */
  #show(changes) {
    clearTimeout(this.#timer);
    this.#timer = 0;
    this.#state = { ...this.#state, ...changes };
    this.shown.set(this.#state);
  }
}
