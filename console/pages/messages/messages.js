// The tab "Messages" of a topic: the search form, the progress and the records.

import { html, useLayoutEffect, useMemo } from '../../vendor/preact.js';
import { queryString } from '../../lib/api.js';
import { httpOption, klamm } from '../../lib/command.js';
import { link, route } from '../../lib/route.js';
import { denial } from '../../lib/session.js';
import { useStore } from '../../lib/store.js';
import { Command, Copy } from '../../parts/copy.js';
import { Notice, announce } from '../../parts/notices.js';
import { download } from './fetching.js';
import { SearchForm, filterError } from './form.js';
import { Progress } from './progress.js';
import { isTime, scopeOf } from './query.js';
import { Records } from './records.js';
import { Search } from './search.js';

/** @import { Topic } from '../../lib/types.js' */

/** @param {{topic: Topic}} props */
export function Messages({ topic }) {
  const denied = denial(topic, 'read', 'this topic');
  return denied ? html`<${Notice}>${denied}<//>` : html`<${Browser} topic=${topic} />`;
}

/** @param {{topic: Topic}} props */
function Browser({ topic }) {
  const name = topic.topic;
  const { query } = useStore(route);
  const search = useMemo(() => new Search(name, scopeOf(query, topic.partitions.length)), [query]);
  useLayoutEffect(() => search.start(), [search]);
  const state = useStore(search.shown);
  const { conditions, range, isolation, order, isLive } = search.scope;
  const invalid = conditions.filter ? filterError(state.error) : undefined;

  function exportAll() {
    download(name, `/records${queryString({ ...conditions, ...range, isolation, download: true })}`)
      .catch((error) => announce(`The export failed: ${error.message}`));
  }

  const { late_by, ...bounds } = range;
  const options = { ...conditions, ...bounds, 'late-by': late_by, isolation, 'newest-first': !!order, follow: isLive };
  const command = klamm('search', [name], { ...options, http: httpOption() });
  const times = isTime(range.from) && { from: range.from, until: isTime(range.until) && range.until };
  return html`
    <${SearchForm} topic=${topic} query=${query} invalid=${invalid} />
    ${!invalid && html`
      <${Progress} search=${search} state=${state} topic=${topic}>
        <${Copy} what="as command" content=${command} />
        <button class="small" title="Save all records of this search as JSON lines" onClick=${exportAll}>Export</button>
        <a class="button small" href=${link(['replays'], { topic: name, ...times })}>Replay…</a>
      <//>
      <${Records} topic=${topic} records=${state.records} scope=${search.scope} />
      <${Command} line=${command} />`}`;
}
