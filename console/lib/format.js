// Numbers, sizes, durations and times as text. An unknown value is a dash.

/** @typedef {number | null | undefined} Quantity */

export const UNKNOWN = '–';

/** Characters that are invisible, or that reorder the text around them. */
export const CONTROLS = /([\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]+)/gu;
export const CONTROLS_IN_LINES = /((?:(?![\n\t])[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff])+)/gu;

/** The browser's time zone, in which all times are shown. Looking it up is slow, so the first page does not. */
export function zone() {
  return Intl.DateTimeFormat().resolvedOptions().timeZone;
}

/** @param {Quantity} value */
export function count(value) {
  return value == null ? UNKNOWN : String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',');
}

/**
 * "1 record", "2 records".
 * @param {number} value
 * @param {string} noun
 */
export function plural(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`;
}

/**
 * Three significant digits, or all before the decimal point.
 * @param {Quantity} value
 */
export function decimal(value) {
  return value == null || value >= 100 ? count(value) : String(Number(value.toPrecision(3)));
}

/** @param {Quantity} bytes */
export function size(bytes) {
  if (bytes == null) return UNKNOWN;
  const power = Math.min(5, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${decimal(bytes / 1000 ** power)} ${['B', 'kB', 'MB', 'GB', 'TB', 'PB'][power]}`;
}

/** @param {Quantity} bytes */
export function perSecond(bytes) {
  return bytes == null ? UNKNOWN : `${size(bytes)}/s`;
}

/** @param {Quantity} seconds */
export function duration(seconds) {
  if (seconds == null) return UNKNOWN;
  /** @type {[number, string][]} */
  const units = [[86_400, 'd'], [3600, 'h'], [60, 'min']];
  const [length, unit] = units.find(([length]) => seconds >= 2 * length) ?? [1, 's'];
  return `${count(seconds / length)} ${unit}`;
}

/**
 * "2026-12-18 19:00:00.000" in the browser's zone.
 * @param {Quantity} millis
 */
export function exactTime(millis) {
  if (millis == null || millis < 0) return UNKNOWN;
  const local = new Date(millis - new Date(millis).getTimezoneOffset() * 60_000);
  return local.getUTCFullYear() <= 9999 ? local.toISOString().slice(0, -1).replace('T', ' ') : String(millis);
}

/** @param {Quantity} millis */
export function time(millis) {
  return exactTime(millis).replace(/\.\d+$/, '');
}

/**
 * A time in UTC, as the API and the command line take it; empty if the input is no time.
 * @param {string | number} input Milliseconds, or the value of a `datetime-local` field.
 */
export function isoTime(input) {
  return new Date(input).toJSON()?.replace('.000', '') ?? '';
}

/**
 * The value for a `datetime-local` field.
 * @param {string | number} input
 */
export function fieldTime(input) {
  return isoTime(input) && time(new Date(input).getTime()).replace(' ', 'T').replace(/:00$/, '');
}

/**
 * Replaces control characters with escapes such as `\n` and `\u202e`.
 * @param {string} text
 */
export function escapeControls(text) {
  /** @type {Record<string, string>} */
  const short = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\0': '\\0' };
  const escape = (/** @type {string} */ one) => short[one] ?? `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return text.replace(CONTROLS, (run) => [...run].map(escape).join(''));
}

/**
 * The reverse of `escapeControls`, for text whose backslashes are doubled.
 * @param {string} text
 */
export function unescapeControls(text) {
  /** @type {Record<string, string>} */
  const short = { 'n': '\n', 'r': '\r', 't': '\t', '0': '\0', '\\': '\\' };
  const character = (/** @type {string} */ code) => short[code] ?? String.fromCharCode(parseInt(code.slice(1), 16));
  return text.replace(/\\([nrt0\\]|u[\da-fA-F]{4})/g, (_, code) => character(code));
}

/**
 * Turns a message of the broker, which is in lower case, into a sentence.
 * @param {string} text
 */
export function sentence(text) {
  const capitalized = text.trim().replace(/^[a-z](?=[a-z]*[ ,:])/, (letter) => letter.toUpperCase());
  return /[.?!]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

/**
 * @template T
 * @param {T[]} items
 * @param {(item: T) => Quantity} value
 */
export function sum(items, value) {
  return items.reduce((total, item) => total + (value(item) ?? 0), 0);
}

/**
 * A figure of which only a part may be known. "At least 0" would say nothing.
 * @param {Quantity} known
 * @param {boolean} isComplete
 * @param {(value: Quantity) => string} [format]
 */
export function atLeast(known, isComplete, format = count) {
  if (isComplete) return format(known);
  return known ? `at least ${format(known)}` : UNKNOWN;
}

/**
 * The sum of values that may be unknown, as text.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => Quantity} value
 * @param {(value: Quantity) => string} [format]
 */
export function total(items, value, format = count) {
  return atLeast(sum(items, value), items.every((item) => value(item) != null), format);
}
