// The names of subjects, and their paths in the API of the brokers' schema registry.

import { html } from '../../vendor/preact.js';
import { REWRITTEN_NAME, queryString } from '../../lib/api.js';
import { link } from '../../lib/route.js';
import { text } from '../../parts/text.js';

/** @import { Params } from '../../lib/api.js' */

export const DEFAULT_CONTEXT = '.';

/**
 * @param {string} path Such as `/subjects`.
 * @param {Params} [params]
 */
export function registryPath(path, params) {
  return `/v1/registry${path}${queryString(params)}`;
}

/**
 * A name that browsers or proxies would rewrite goes into the query, as in `pathOf`.
 * @param {string} pattern Such as `/config/-`, with a dash in place of the subject.
 * @param {string} subject
 * @param {Params} [params]
 */
export function subjectPath(pattern, subject, params) {
  if (REWRITTEN_NAME.test(subject)) return registryPath(pattern, { ...params, name: subject });
  return registryPath(pattern.replace('-', encodeURIComponent(subject)), params);
}

/**
 * The path of the list of subjects, in all contexts, whose names begin with `prefix`.
 * @param {string} prefix
 * @param {Params} [params]
 */
export function subjectsPath(prefix, params) {
  return registryPath('/subjects', { subjectPrefix: `:*:${prefix}`, ...params });
}

/**
 * Splits `:.staging:orders-value` into its context `.staging` and its name.
 * @param {string} subject
 */
export function parseSubject(subject) {
  const [prefix, context] = subject.match(/^:(\.[^:]*):/) ?? ['', DEFAULT_CONTEXT];
  return { subject, context, name: subject.slice(prefix.length) };
}

/**
 * The subject that a reference stands for. Unless it names a context, it is in that of its referrer.
 * @param {string} referenced
 * @param {string} referrer
 */
export function resolveSubject(referenced, referrer) {
  const qualified = referenced.startsWith(':.') ? referenced : `:${parseSubject(referrer).context}:${referenced}`;
  return qualified.replace(/^:\.:/, '');
}

/**
 * The topic for which serializers choose this name: TOPIC-key, TOPIC-value, or TOPIC-RECORD.
 * @param {string} name Without the context.
 */
export function topicOf(name) {
  // The name of a record has no hyphen, so `orders-eu-value` does not belong to `orders`.
  return name.match(/^([\w.-]+)-[A-Za-z_][\w.]*$/)?.[1];
}

/** @param {string} context */
export function contextLabel(context) {
  return context === DEFAULT_CONTEXT ? 'default' : context;
}

/** @typedef {ReturnType<typeof parseSubject>} Subject */

/** @type {Column<Subject>[]} */
export const SUBJECT_COLUMNS = [
  {
    name: 'Subject',
    sort: ({ name }) => name,
    cell: ({ subject, name }) => html`<a href=${link(['schemas', subject])}>${text(name)}</a>`,
  },
  { name: 'Context', sort: ({ context }) => context, cell: ({ context }) => text(contextLabel(context)) },
];
