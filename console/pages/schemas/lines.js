// Breaks schemas into lines, and finds the lines in which two of them differ.

import Diff from '../../vendor/diff.js';
import { plural } from '../../lib/format.js';
import { DEPTH_MAX, JSON_TOKEN } from '../messages/payload.js';

/**
 * @import { SchemaVersion } from '../../lib/types.js'
 * @typedef {{kind: 'unchanged' | 'added' | 'removed' | 'gap', content: string}} Line
 */

/** From this depth on, a short object or list stays in one line. The fields of a record are at this depth. */
const INLINE_DEPTH_MIN = 2;
const INLINE_LENGTH_MAX = 100;
const DEPTH_CHANGES = new Map([['{', 1], ['[', 1], ['}', -1], [']', -1]]);

/** The time of a comparison grows with the square of this number. */
export const CHANGED_LINES_MAX = 2000;
const LINES_AROUND_CHANGE = 3;

/**
 * @param {string} content
 * @returns {Line}
 */
export function unchanged(content) {
  return { kind: 'unchanged', content };
}

/** @param {SchemaVersion} version */
export function schemaLines({ schemaType, schema }) {
  return schemaType === 'PROTOBUF' ? schema.trimEnd().split(/\r?\n/) : jsonLines(schema);
}

/**
 * The metadata and the rules, if the version has any.
 * @param {SchemaVersion} version
 */
export function contractLines({ metadata, ruleSet }) {
  const given = Object.entries({ metadata, ruleSet }).filter(([, value]) => value);
  return given.flatMap(([name, value]) => jsonLines(`${name}:${JSON.stringify(value)}`));
}

/**
 * Parsing the JSON would round long numbers, and reorder properties whose names are numbers.
 * @param {string} json
 */
function jsonLines(json) {
  const tokens = json.match(JSON_TOKEN) ?? [];
  let output = '';
  let depth = 0;
  let inlineEnd = -1;
  const newLine = () => `\n${'  '.repeat(Math.max(0, Math.min(depth, DEPTH_MAX)))}`;
  for (const [index, token] of tokens.entries()) {
    const change = DEPTH_CHANGES.get(token) ?? 0;
    if (index > inlineEnd && change > 0 && depth >= INLINE_DEPTH_MIN) inlineEnd = endIfShort(tokens, index);
    depth += change;
    if (token === ':') output += ': ';
    else if (index <= inlineEnd) output += token === ',' ? ', ' : token;
    else if (change < 0) output += newLine() + token;
    else output += change > 0 || token === ',' ? token + newLine() : token;
  }
  return output.split('\n');
}

/**
 * The index of the bracket that closes the one at `start`; -1 if it is too far away for one line.
 * @param {string[]} tokens
 * @param {number} start
 */
function endIfShort(tokens, start) {
  let depth = 0;
  let length = 0;
  for (let index = start; index < tokens.length && length < INLINE_LENGTH_MAX; index++) {
    length += tokens[index].length;
    depth += DEPTH_CHANGES.get(tokens[index]) ?? 0;
    if (!depth) return index;
  }
  return -1;
}

/**
 * @param {string[]} before
 * @param {string[]} after
 * @returns {Line[] | undefined} `undefined` if more than `CHANGED_LINES_MAX` lines differ.
 */
export function compareLines(before, after) {
  // A field has not changed if it only gets a comma, because another now follows it. `Diff` would skip empty lines.
  const key = (/** @type {string} */ line) => `${line.replace(/,$/, '')}\n`;
  const changes = new Diff().diff(before.map(key), after.map(key), { maxEditLength: CHANGED_LINES_MAX });
  let beforeEnd = 0;
  let afterEnd = 0;
  return changes?.flatMap(({ count, added, removed }) => {
    if (!added) beforeEnd += count;
    if (!removed) afterEnd += count;
    const contents = removed ? before.slice(beforeEnd - count, beforeEnd) : after.slice(afterEnd - count, afterEnd);
    return contents.map((content) => ({ kind: added ? 'added' : removed ? 'removed' : 'unchanged', content }));
  });
}

/**
 * Replaces the lines that are far from any change with their number.
 * @param {Line[]} lines
 */
export function foldUnchanged(lines) {
  /** @type {Line[]} */
  const folded = [];
  let hidden = 0;
  for (const [index, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, index - LINES_AROUND_CHANGE), index + LINES_AROUND_CHANGE + 1);
    hidden = near.every(({ kind }) => kind === 'unchanged') ? hidden + 1 : 0;
    // A gap for a single line would save no room.
    if (hidden < 2) folded.push(line);
    else folded[folded.length - 1] = { kind: 'gap', content: plural(hidden, 'unchanged line') };
  }
  return folded;
}
