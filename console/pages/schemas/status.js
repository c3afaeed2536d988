// Says why the registry refuses changes, or may lack schemas.

import { html } from '../../vendor/preact.js';
import { plural } from '../../lib/format.js';
import { useResource } from '../../lib/resource.js';
import { Notice, advice } from '../../parts/notices.js';
import { registryPath } from './registry.js';

export function RegistryStatus() {
  /** @type {Resource<{read_only: string?, skipped_records: number}>} */
  const { data } = useResource(registryPath('/v1/metadata/status'));
  return data && html`
    ${data.read_only && html`
      <${Notice} tone="warn" role="status">
        <p><b>The registry is read-only.</b></p>
        ${advice({ text: data.read_only })}
      <//>`}
    ${data.skipped_records > 0 && html`
      <${Notice} tone="warn" role="status">
        The registry has skipped ${plural(data.skipped_records, 'unreadable record')} in the
        topic <a href="#/topics/_schemas">_schemas</a>, so schemas may be missing here.
      <//>`}`;
}
