// Builds the `klamm` commands that the console shows, quoted for a POSIX shell.

import { CONTROLS } from './format.js';

/** @typedef {string | number | boolean | null | undefined} Value */

/**
 * @param {string} words Such as "topic create".
 * @param {(string | number)[]} [names] The positional arguments.
 * @param {Record<string, Value | Value[]>} [options] `true` is a flag, a list repeats the option, and empty
 *   values are left out.
 */
export function klamm(words, names = [], options = {}) {
  const flags = Object.entries(options).flatMap(([name, values]) => [values].flat().flatMap((value) => {
    const flag = name.length === 1 ? `-${name}` : `--${name}`;
    if (value === true) return flag;
    if (!value && value !== 0) return [];
    return `${flag}${String(value).startsWith('-') ? '=' : ' '}${quote(String(value))}`;
  }));
  const quoted = names.map((name) => quote(String(name)));
  const looksLikeOption = names.some((name) => String(name).startsWith('-'));
  return ['klamm', words, ...(looksLikeOption ? [...flags, '--', ...quoted] : [...quoted, ...flags])].join(' ');
}

/** The value of `--http` for the broker that serves this console; empty if it is the default. */
export function httpOption() {
  if (location.pathname !== '/') return location.origin + location.pathname.replace(/\/$/, '');
  if (location.protocol === 'https:') return `https://${location.hostname}:${location.port || 443}`;
  return location.host === '127.0.0.1:8080' ? '' : `${location.hostname}:${location.port || 80}`;
}

/**
 * Control characters become `$'\xNN'`, so that a terminal receives only what the user has seen.
 * @param {string} word
 */
export function quote(word) {
  if (/^[\w./:,@+-][\w./:,@+=-]*$/.test(word)) return word;
  const escaped = word.replaceAll("'", "'\\''");
  return `'${escaped.replace(CONTROLS, (run) => `'$'${[...new TextEncoder().encode(run)].map(hex).join('')}''`)}'`;
}

/** @param {number} byte */
function hex(byte) {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}
