// Collects the problems that the other pages show, and says which pages could not be checked.

import { html } from '../../vendor/preact.js';
import { duration, plural, sum } from '../../lib/format.js';
import { link } from '../../lib/route.js';
import { Notice, advice } from '../../parts/notices.js';

/**
 * @import { Resource } from '../../lib/resource.js'
 * @import { Archive, Cluster, GroupSummary, Mirror, Subscription, TopicSummary, Unreachable } from '../../lib/types.js'
 */

/** One outage can affect thousands of topics. */
const PROBLEMS_PER_PAGE = 3;

/** A group with members needs attention from this lag on. A group without members may have been stopped on purpose. */
const LAG_WARNING_SECONDS = 300;

/**
 * For each page, the function that finds the problems in its data.
 * @type {Record<string, (data: any) => string[]>}
 */
const CHECKS = {
  brokers: (/** @type {Cluster} */ { reasons }) => reasons.map(({ text }) => text),
  topics: topicProblems,
  groups: groupProblems,
  archive: archiveProblems,
  mirrors: mirrorProblems,
  push: pushProblems,
};

/** @param {{resources: Record<string, Resource<{unreachable?: Unreachable[]}>>}} props The data of each page. */
export function Attention({ resources }) {
  const pages = Object.entries(resources).map(([name, { data, error }]) => ({
    name,
    problems: data ? [...new Set(CHECKS[name](data))] : [],
    isLoading: !data && !error,
    isIncomplete: Boolean(error || data?.unreachable?.length),
  }));
  const affected = pages.filter(({ problems }) => problems.length);
  const incomplete = pages.filter(({ isIncomplete }) => isIncomplete).map(({ name }) => name);
  const caveat = incomplete.length > 0 && html`<p>Could not be checked completely: ${incomplete.join(', ')}.</p>`;
  if (affected.length) {
    return html`<${Notice} tone="warn"><h2>Needs attention</h2>${affected.map(problemsOfPage)}${caveat}<//>`;
  }
  if (pages.some(({ isLoading }) => isLoading)) return html`<${Notice}>Checking for problems…<//>`;
  return caveat ? html`<${Notice}>${caveat}<//>` : html`<${Notice} tone="good">Nothing needs attention.<//>`;
}

/** @param {{name: string, problems: string[]}} page */
function problemsOfPage({ name, problems }) {
  const hidden = problems.length - PROBLEMS_PER_PAGE;
  return html`
    <div class="problems">
      <a href=${link([name])} aria-label="Problems of ${name}">${name}</a>
      <div>
        ${problems.slice(0, PROBLEMS_PER_PAGE).map((text) => advice({ text }))}
        ${hidden > 0 && html`<p>And ${plural(hidden, 'more problem')}.</p>`}
      </div>
    </div>`;
}

/** @param {{topics: TopicSummary[]}} data */
function topicProblems({ topics }) {
  const offline = topics.filter((topic) => topic.without_leader);
  const silent = topics.filter((topic) => !topic.without_leader && topic.records === null);
  const underReplicated = sum(topics, (topic) => topic.under_replicated);
  return [
    ...offline.map(({ topic, without_leader }) => `Topic ${topic} has ${plural(without_leader, 'partition')} without a leader`),
    ...silent.map(({ topic }) => `A leader of topic ${topic} does not answer`),
    ...(underReplicated ? [plural(underReplicated, 'under-replicated partition')] : []),
  ];
}

/** @param {{groups: GroupSummary[]}} data */
function groupProblems({ groups }) {
  return groups
    .filter((group) => group.members > 0 && (group.lag_seconds_at_least ?? 0) >= LAG_WARNING_SECONDS)
    .map(({ group, lag_seconds_at_least }) => `Group ${group} is ${duration(lag_seconds_at_least)} behind`);
}

/** @param {{brokers: Archive[]}} data */
function archiveProblems({ brokers }) {
  const problems = [];
  for (const { broker, trouble, partitions } of brokers) {
    if (trouble) problems.push(`Broker ${broker} cannot use the archive: ${trouble}`);
    for (const { topic, log, table, reading } of partitions) {
      for (const task of [log, table, reading]) if (task?.trouble) problems.push(`Topic ${topic}: ${task.trouble}`);
      if (table?.counts?.errors) problems.push(`Some records of ${topic} do not fit the columns of its table`);
    }
  }
  return problems;
}

/** @param {{mirrors: Mirror[]}} data */
function mirrorProblems({ mirrors }) {
  return mirrors.flatMap(({ name, problems, topics, groups }) => [
    ...problems,
    ...topics.filter(({ state }) => ['failing', 'stopped'].includes(state)).map((topic) => `topic ${stateOf(topic)}`),
    ...groups.filter(({ state }) => state === 'both').map((group) => `group ${group.name} is active on both clusters`),
  ].map((problem) => `Mirror ${name}: ${problem}`));
}

/** @param {{subscriptions: Subscription[]}} data */
function pushProblems({ subscriptions }) {
  // A user pauses a subscription on purpose. Brokers pause it when its endpoint is gone.
  return subscriptions
    .filter(({ state, paused_by }) => state === 'failing' || (state === 'paused' && !paused_by))
    .map((stopped) => `Subscription ${stateOf(stopped)}`);
}

/** @param {{name: string, state: string, reason: string?}} subject */
function stateOf({ name, state, reason }) {
  return `${name} is ${state}${reason ? `: ${reason}` : ''}`;
}
