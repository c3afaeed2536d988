// Gets more of a record than a search has sent, and saves responses as files.

import { useLayoutEffect, useState } from '../../vendor/preact.js';
import { addressOf, pathOf, queryString, request, streamLines } from '../../lib/api.js';

/** @import { KafkaRecord } from '../../lib/types.js' */

/**
 * Reads a record again if the search has cut it.
 * @param {KafkaRecord} record
 * @param {number} [preview] Decode it, and cut it after this many bytes. By default, it is complete.
 * @returns {{record?: KafkaRecord, error?: Error}} Empty while loading.
 */
export function useRecord(record, preview) {
  const [state, setState] = useState(/** @type {{of?: KafkaRecord, record?: KafkaRecord, error?: Error}} */ ({}));
  useLayoutEffect(() => {
    if (!record.truncated) return undefined;
    const running = new AbortController();
    read(record, preview, running.signal)
      .then((record) => ({ record }), (error) => ({ error }))
      .then((result) => running.signal.aborted || setState({ of: record, ...result }));
    return () => running.abort();
  }, [record]);
  if (!record.truncated) return { record };
  return state.of === record ? state : {};
}

/**
 * @param {KafkaRecord} record
 * @param {number | undefined} preview
 * @param {AbortSignal} signal
 * @returns {Promise<KafkaRecord>}
 */
async function read({ topic, partition, offset }, preview, signal) {
  const place = { partition, from: offset, until: offset + 1, isolation: 'read_uncommitted' };
  const query = queryString({ ...place, preview, decode: Boolean(preview) });
  const records = [];
  for await (const lines of streamLines(pathOf('topics', topic, '/records') + query, signal)) records.push(...lines);
  if (records[0]?.offset !== offset) throw new Error('the record has not arrived; it may have expired');
  return records[0];
}

/**
 * Has the browser save a response, which then never passes through the page's memory.
 * @param {string} topic
 * @param {string} rest The path below the topic.
 */
export async function download(topic, rest) {
  // A download cannot open the sign-in dialog, so this request renews an expired login first.
  await request('GET', pathOf('topics', topic));
  Object.assign(document.createElement('a'), { href: addressOf(pathOf('topics', topic, rest)), download: '' }).click();
}
