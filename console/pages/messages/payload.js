// Shows keys and values as text, as indented JSON or as a hex dump.

import { html } from '../../vendor/preact.js';
import { text } from '../../parts/text.js';

const SUMMARY_LENGTH = 240;

/** Deeper levels are not indented further, or the output could grow with the square of the input. */
export const DEPTH_MAX = 16;

/** With more tokens, colours and then lines would make the page slow. */
const COLOURED_TOKENS_MAX = 4000;
const INDENTED_TOKENS_MAX = 25_000;

/** A string (which may be cut), an empty object or list, punctuation, or any other word. */
export const JSON_TOKEN = /"(?:[^"\\]|\\.?)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/gs;

/**
 * The beginning of a payload, in one line.
 * @param {string | null | undefined} content
 * @param {string} [base64] Replaces `content` for bytes that are not UTF-8.
 */
export function summary(content, base64) {
  if (content) return text([...content].slice(0, SUMMARY_LENGTH).join(''));
  if (base64) return html`<span class="hint">${hex(bytesOf(null, base64).subarray(0, SUMMARY_LENGTH / 3))}</span>`;
  return html`<i class="hint">${content === '' ? 'empty' : 'null'}</i>`;
}

/**
 * @param {string | null | undefined} content
 * @param {string} [base64]
 */
export function bytesOf(content, base64) {
  if (!base64) return new TextEncoder().encode(content ?? '');
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
}

/** @param {Uint8Array} bytes */
export function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}

/**
 * Lines of 16 bytes, with their position and their letters.
 * @param {Uint8Array} bytes
 */
export function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const line = bytes.subarray(at, at + 16);
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, '.');
    lines.push(`${at.toString(16).padStart(8, '0')}  ${hex(line).padEnd(47)}  |${letters}|`);
  }
  return lines.join('\n');
}

/**
 * Indents JSON without parsing it, so numbers keep their digits, fields their order, and cut text still works.
 * @param {string} json
 */
export function indentedJson(json) {
  const tokens = json.match(JSON_TOKEN) ?? [];
  if (tokens.length > INDENTED_TOKENS_MAX) return text(json, true);
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.max(0, Math.min(depth, DEPTH_MAX)))}`;
  const pieces = tokens.map((token) => {
    switch (token) {
      case '{': case '[': depth += 1; return token + newLine();
      case '}': case ']': depth -= 1; return newLine() + token;
      case ',': return token + newLine();
      case ':': return ': ';
      default: return token;
    }
  });
  if (tokens.length > COLOURED_TOKENS_MAX) return text(pieces.join(''), true);
  return pieces.map((piece, index) => {
    if (piece !== tokens[index]) return piece;
    const kind = tokens[index + 1] === ':' ? 'name' : piece.startsWith('"') ? 'string' : 'literal';
    return html`<span class="json-${kind}">${text(piece, true)}</span>`;
  });
}
