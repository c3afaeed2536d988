// The units of settings. Brokers take only milliseconds and bytes, which people cannot read or type well.

import { decimal, size } from '../../lib/format.js';

/** @type {Record<string, {factors: Record<string, number>, hint: string}>} By the last part of a setting's name. */
const UNITS = {
  ms: {
    factors: { ms: 1, s: 1000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 },
    hint: 'Milliseconds, or a time such as 90s, 15min, 12h or 3d.',
  },
  bytes: {
    factors: { b: 1, kb: 1e3, mb: 1e6, gb: 1e9, tb: 1e12, kib: 2 ** 10, mib: 2 ** 20, gib: 2 ** 30, tib: 2 ** 40 },
    hint: 'Bytes, or a size such as 500MB or 2GiB.',
  },
};

/** @param {string} name */
export function unitOf(name) {
  return Object.entries(UNITS).find(([suffix]) => name.endsWith(`.${suffix}`))?.[1];
}

/**
 * The value of a setting as brokers take it. What is not a number with a unit is left for them to judge.
 * @param {string} name
 * @param {string} typed
 */
export function withoutUnit(name, typed) {
  const [, number, unit = ''] = typed.trim().match(/^(\d+(?:\.\d+)?) *([a-z]+)$/i) ?? [];
  const value = Math.round(Number(number) * Number(unitOf(name)?.factors[unit.toLowerCase()]));
  return Number.isSafeInteger(value) ? String(value) : typed;
}

/**
 * A number of milliseconds or bytes in a unit that people can read; otherwise empty.
 * @param {string} name
 * @param {string?} value
 */
export function meaning(name, value) {
  const number = value ? Number(value) : NaN;
  if (!unitOf(name)) return '';
  if (number >= 2 ** 62 || (number === -1 && name.includes('retention'))) return 'no limit';
  if (!(number > 0)) return '';
  if (name.endsWith('.bytes')) return size(number);
  const { factors } = UNITS.ms;
  const unit = ['d', 'h', 'min', 's'].find((unit) => number >= factors[unit]) ?? 'ms';
  return `${decimal(number / factors[unit])} ${unit}`;
}
