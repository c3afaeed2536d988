// The differences between two versions of a subject, and whether the registry finds them compatible.

import { html, useMemo, useState } from '../../vendor/preact.js';
import { klamm } from '../../lib/command.js';
import { count, plural } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { Checkbox } from '../../parts/controls.js';
import { Command } from '../../parts/copy.js';
import { LoadState, Notice } from '../../parts/notices.js';
import { text } from '../../parts/text.js';
import { CHANGED_LINES_MAX, compareLines, contractLines, foldUnchanged, schemaLines } from './lines.js';
import { Listing } from './listing.js';
import { subjectPath } from './registry.js';
import { useVersion } from './version.js';

/**
 * @import { SchemaVerdict, SchemaVersion, SubjectConfig } from '../../lib/types.js'
 * @typedef {{before: SchemaVersion, after: SchemaVersion}} Pair
 */

/** @param {{subject: string, from: number, to: number, config: Resource<SubjectConfig>, deleted: Set<number>}} props */
export function Comparison({ subject, from, to, config, deleted }) {
  const before = useVersion(subject, from);
  const after = useVersion(subject, to);
  if (!before.data || !after.data || !config.data) {
    return html`<${LoadState} of=${[before, after, config].find(({ data }) => !data)} />`;
  }
  const pair = { before: before.data, after: after.data };
  const level = config.data.compatibilityLevel;
  const exemption = deleted.has(from) ? `version ${from} is deleted` : exemptionOf(pair, config.data);
  return html`
    ${exemption
      ? html`<${Notice} role="status">Compatibility is not checked, because ${exemption}.<//>`
      : html`<${Verdict} key=${JSON.stringify(config.data)} ...${pair} level=${level} />`}
    <${Differences} ...${pair} />
    <${Command} line=${klamm('schema compare', [subject, from, to])} />`;
}

/**
 * Why the registry would answer "compatible" without comparing the versions.
 * @param {Pair} pair
 * @param {SubjectConfig} config
 */
function exemptionOf({ before, after }, { compatibilityLevel, compatibilityGroup: property }) {
  if (compatibilityLevel === 'NONE') return 'the level is NONE';
  const isSplit = property && before.metadata?.properties?.[property] !== after.metadata?.properties?.[property];
  return isSplit ? 'the versions are in different compatibility groups' : undefined;
}

/** @param {Pair & {level: string}} props */
function Verdict({ before, after, level }) {
  const proposal = useMemo(() => {
    // If metadata and rules were left out, the registry would take those of the latest version.
    const { schemaType, schema, references, metadata = {}, ruleSet = {} } = after;
    return { schemaType, schema, references, metadata, ruleSet };
  }, [after]);
  const path = subjectPath(`/compatibility/subjects/-/versions/${before.version}`, before.subject, { verbose: true });
  /** @type {Resource<SchemaVerdict>} */
  const resource = useResource(path, 0, proposal);
  if (!resource.data) return html`<${LoadState} of=${resource} />`;

  const { is_compatible, messages = [], warnings = [] } = resource.data;
  const paragraph = (/** @type {string} */ reason) => html`<p>${text(reason)}</p>`;
  const verdict = is_compatible ? 'compatible' : 'not compatible';
  return html`
    <${Notice} tone=${is_compatible ? 'good' : 'bad'} role="status">
      <p>At the level ${level}, version ${after.version} is <b>${verdict}</b> with version ${before.version}.</p>
      ${messages.map(paragraph)}
    <//>
    ${warnings.length > 0 && html`
      <${Notice} tone="warn" role="status">
        <p><b>Consumers may get other values than were written.</b></p>
        ${warnings.map(paragraph)}
      <//>`}`;
}

/** @param {Pair} props */
function Differences({ before, after }) {
  const [showsAll, setShowsAll] = useState(false);
  const lines = useMemo(() => compareLines(allLines(before), allLines(after)), [before, after]);
  const folded = useMemo(() => lines && foldUnchanged(lines), [lines]);
  if (!lines) {
    return html`<${Notice}>More than ${count(CHANGED_LINES_MAX)} lines differ. To see them, run this command.<//>`;
  }
  const total = (/** @type {string} */ kind) => lines.filter((line) => line.kind === kind).length;
  return html`
    <div class="bar">
      <small>${plural(total('added'), 'line')} added, ${count(total('removed'))} removed</small>
      <${Checkbox} label="Show all lines" checked=${showsAll} onInput=${() => setShowsAll(!showsAll)} />
    </div>
    <${Listing} label="Changes" lines=${showsAll ? lines : folded} />`;
}

/**
 * Two versions can have the same text, and differ only in what accompanies it.
 * @param {SchemaVersion} version
 */
function allLines(version) {
  const references = (version.references ?? []).map((reference) => {
    return `reference ${reference.name}: version ${reference.version} of ${reference.subject}`;
  });
  return [...schemaLines(version), ...references, ...contractLines(version)];
}
