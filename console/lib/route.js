// The address after `#`, which has the form /SECTION/NAME/TAB?QUERY.

import { queryString } from './api.js';
import { Store } from './store.js';

/** @import { Params } from './api.js' */

/** Other names of sections. Bookmarks from earlier releases have `tables`. */
const ALIASES = new Map([['', 'overview'], ['tables', 'archive']]);

export const route = new Store(parse());

addEventListener('hashchange', () => route.set(parse()));

function parse() {
  const [path, ...query] = location.hash.replace(/^#\/?/, '').split('?');
  const [section, name, tab] = path.split('/').map(decode);
  return {
    path,
    section: ALIASES.get(section) ?? section,
    name: /** @type {string | undefined} */ (name),
    tab: tab ?? '',
    query: Object.fromEntries(new URLSearchParams(query.join('?'))),
  };
}

/** @param {string} segment */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * The address of a page.
 * @param {string[]} segments
 * @param {Params} [query]
 */
export function link(segments, query) {
  return `#/${segments.map(encodeURIComponent).join('/')}${queryString(query)}`;
}

/**
 * Goes to a page. The route changes even if the address is the same, so that a search runs again.
 * @param {string} address
 */
export function navigate(address) {
  if (address !== location.hash) history.pushState(null, '', address);
  route.set(parse());
}

/**
 * Changes parameters of the current page, without a new entry in the history.
 * @param {Params} changes
 */
export function changeQuery(changes) {
  const { path, query } = route.value;
  history.replaceState(null, '', `#/${path}${queryString({ ...query, ...changes })}`);
  route.set(parse());
}
