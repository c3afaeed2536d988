// Values that live outside components, and render their readers again when they change.

import { useLayoutEffect, useState } from '../vendor/preact.js';

/** @template T */
export class Store {
  /** @type {Set<() => void>} */
  #listeners = new Set();

  /** @param {T} value */
  constructor(value) {
    this.value = value;
  }

  /** @param {T} value */
  set(value) {
    if (value === this.value) return;
    this.value = value;
    for (const listener of [...this.#listeners]) listener();
  }

  /**
   * Calls `listener` after each change. Returns a function that ends this.
   * @param {() => void} listener
   */
  watch(listener) {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/**
 * @template T
 * @param {Store<T>} store
 */
export function useStore(store) {
  const [, setChanges] = useState(0);
  const { value } = store;
  useLayoutEffect(() => {
    const update = () => setChanges((changes) => changes + 1);
    if (store.value !== value) update();
    return store.watch(update);
  }, [store]);
  return value;
}
