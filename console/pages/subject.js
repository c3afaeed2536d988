// A subject: its settings, its versions, and the version or the comparison that the address selects.

import { html } from '../vendor/preact.js';
import { UNKNOWN, count } from '../lib/format.js';
import { useResource } from '../lib/resource.js';
import { changeQuery, route } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Field } from '../parts/controls.js';
import { LoadState } from '../parts/notices.js';
import { Facts, Page, Section } from '../parts/page.js';
import { text } from '../parts/text.js';
import { Comparison } from './schemas/comparison.js';
import { contextLabel, parseSubject, subjectPath } from './schemas/registry.js';
import { RegistryStatus } from './schemas/status.js';
import { Version } from './schemas/version.js';
import { Versions } from './schemas/versions.js';

/** @param {{name: string}} props */
export default function SubjectPage({ name: subject }) {
  /** @type {Resource<number[]>} */
  const all = useResource(subjectPath('/subjects/-/versions', subject, { deleted: true }));
  /** @type {Resource<number[]>} */
  const onlyDeleted = useResource(subjectPath('/subjects/-/versions', subject, { deletedOnly: true }));
  /** @type {Resource<import('../lib/types.js').SubjectConfig>} */
  const config = useResource(subjectPath('/config/-', subject, { defaultToGlobal: true }));
  /** @type {Resource<{mode: string}>} */
  const mode = useResource(subjectPath('/mode/-', subject, { defaultToGlobal: true }));
  const { query } = useStore(route);

  const numbers = all.data ?? [];
  // Without deleted versions, the subject is not found among the deleted ones.
  const isLoaded = all.data && (onlyDeleted.data || onlyDeleted.error?.status === 404);
  const deleted = new Set(onlyDeleted.data);
  const live = numbers.filter((number) => !deleted.has(number));
  // The address may name a version that the user can read only because another subject references it.
  const version = Number(query.version) || (isLoaded && (live.at(-1) ?? numbers.at(-1)));
  const from = Number(query.from);

  const options = numbers.toReversed().map(String);
  const choose = (/** @type {string} */ parameter) => (/** @type {FieldEvent} */ event) => {
    changeQuery({ version, [parameter]: event.currentTarget.value });
  };
  const choices = numbers.length > 1 && html`
    <${Field} label="Version" options=${options} value=${version} onInput=${choose('version')} />
    <${Field} label="Compare with" options=${[['', 'None'], ...options]} value=${from || ''} onInput=${choose('from')} />`;
  return html`
    <${Page} title=${subject} parent="Schemas">
      <${RegistryStatus} />
      <${LoadState} of=${all.data && !isLoaded ? onlyDeleted : all} />
      ${isLoaded && html`
        <${Facts} of=${{
          'Context': text(contextLabel(parseSubject(subject).context)),
          'Compatibility level': config.data?.compatibilityLevel ?? UNKNOWN,
          'Mode': mode.data?.mode ?? UNKNOWN,
          'Versions': count(live.length) + (deleted.size ? `, and ${count(deleted.size)} deleted` : ''),
        }} />
        <${Versions} subject=${subject} numbers=${numbers} deleted=${deleted} />`}
      ${version && html`
        <${Section} title=${from ? `Changes from version ${from} to ${version}` : `Version ${version}`} actions=${choices}>
          ${from ? html`
            <${Comparison} key="${from}/${version}" subject=${subject} from=${from} to=${version} config=${config}
              deleted=${deleted} />` : html`<${Version} key=${version} subject=${subject} number=${version} />`}
        <//>`}
    <//>`;
}
