import { html, nothing, type TemplateResult } from 'lit-html';
import type { CommandTarget, JobListing } from '../protocol/dashboard-events.ts';
import type { JobQuery } from '../protocol/dashboard-query.ts';
import { formatBytes } from '../util/bytes.ts';
import { printable, unambiguous } from '../util/characters.ts';
import {
  capitalize,
  formatCount,
  formatDuration,
  formatInteger,
  formatInterval,
} from './format.ts';
import { renderGroupHead, renderGroupTable } from './groups-view.ts';
import { renderJobTable } from './jobs-view.ts';
import { linkTo, renderPages, renderSearch } from './navigation.ts';
import { formatGroupOption, formatQueueCommand } from './queue-commands.ts';
import type { QueuePage } from './queue-page.ts';
import { renderRestriction } from './queues-view.ts';

type Listing = Extract<JobListing, { info: unknown }>;

const STATES = ['ready', 'running', 'delayed', 'completed', 'dead'] as const;
const TABS = [...STATES, 'repeating', 'groups'] as const;

/** Names, values and reasons are untrusted input, and must only be rendered as text. */
export function renderQueuePage(page: QueuePage, target: CommandTarget): TemplateResult {
  const { query, listing } = page;
  const restriction =
    listing !== null && 'info' in listing ? renderRestriction(listing.info) : nothing;
  const title = html`<section class="head">
    <h2>Queue <code>${unambiguous(query.queue)}</code>${restriction}</h2>
    <a href="./">Back to the cluster</a>
  </section>`;
  if (listing === null) return html`${title}<p class="muted">Loading the queue…</p>`;
  if ('problem' in listing) return html`${title}<p class="muted">${printable(listing.problem)}</p>`;
  return html`${title}${renderFigures(page, listing)}${renderForwarding(listing)}${renderJobs(query, listing)}${renderCommands(query, listing, target)}`;
}

function renderFigures(page: QueuePage, { info }: Listing): TemplateResult {
  const rate = (total: 'published' | 'acknowledged'): readonly [string, string] => {
    const perSecond = page.rate(total);
    const text =
      perSecond === null ? '…' : perSecond < 10 ? perSecond.toFixed(1) : formatInteger(perSecond);
    return [text, `${total} per second, ${formatInteger(info[total])} in total`];
  };
  const figures = [
    rate('published'),
    rate('acknowledged'),
    [info.ready > 0 ? formatDuration(info.age) : 'none', 'oldest ready job'],
    [formatBytes(info.bytes), `of ${formatBytes(info.maxBytes)}`],
    ...describeRate(info.rateLimit, 'rate limit'),
    ...describeRate(info.rateLimitPerGroup, 'rate limit for each group'),
    ...describeCount(info.maxRunning, 'limit of running jobs'),
    ...describeCount(info.maxRunningPerGroup, 'limit for each group'),
    ...describeCount(info.held, 'held by their groups'),
    ...describeCount(info.suspects, info.suspects === 1 ? 'suspect' : 'suspects'),
    ...describeCount(info.crashed, 'dead after crashes'),
  ];
  return html`<div class="figures">
    ${figures.map(([value, label]) => html`<div class="figure"><b>${value}</b><span>${label}</span></div>`)}
  </div>`;
}

function describeCount(count: number | null | undefined, label: string): readonly string[][] {
  return count ? [[formatInteger(count), label]] : [];
}

function describeRate(limit: Listing['info']['rateLimit'], label: string): readonly string[][] {
  return limit ? [[`${formatInteger(limit.count)} in ${formatInterval(limit.period)}`, label]] : [];
}

function renderForwarding({ info }: Listing): TemplateResult | typeof nothing {
  const { deadLetterQueue: target, unforwarded } = info;
  if (target === undefined) return nothing;
  const backlog = unforwarded
    ? html` <span class="unforwarded">${formatCount(unforwarded, 'unforwarded letter')}: that queue or the cluster has no room.</span>`
    : nothing;
  return html`<p class="legend forwarding">The dead letter queue is <a href=${linkTo({ queue: target })}><code>${unambiguous(target)}</code></a>.${backlog}</p>`;
}

/** Returns false for the page of one job or of a group, whose jobs can be in any state. */
function isByState({ job, group }: JobQuery): boolean {
  return job === null && group === null;
}

function renderJobs(query: JobQuery, listing: Listing): TemplateResult {
  const { queue, state, job, group, prefix } = query;
  const { info, jobs, groups = [], group: counts, next, jobsProblem } = listing;
  const shownTab = job === null && (group === null ? state : 'groups');
  const tabs = TABS.map((name) => {
    const count = name === 'groups' ? null : info[name];
    if (count === undefined) return nothing;
    return html`<a href=${linkTo({ queue, state: name })} aria-current=${name === shownTab ? 'page' : 'false'}
      >${capitalize(name)}${count === null ? nothing : html` <b>${formatInteger(count)}</b>`}</a>`;
  });
  const search =
    shownTab === 'groups'
      ? renderSearch("Start of a group's name", { queue, state: 'groups' }, 'prefix', prefix)
      : renderSearch('Job ID or key', { queue }, 'job', job);
  const showsState = !isByState(query) || state === 'repeating';
  const table =
    groups.length > 0
      ? renderGroupTable(queue, groups)
      : jobs.length > 0 && renderJobTable({ queue, jobs, showsState });
  return html`<section aria-label="Jobs">
    <div class="head"><nav class="choice" aria-label="State of the jobs">${tabs}</nav>${search}</div>
    ${counts ? renderGroupHead(queue, counts, state) : renderRetention(state, listing)}
    ${table || html`<p class="muted empty">${printable(jobsProblem ?? describeEmptyList(query))}</p>`}
    ${renderPages(next)}
  </section>`;
}

function describeEmptyList({ state, after, job, group }: JobQuery): string {
  if (job !== null)
    return 'No job has this ID or key. A finished job is gone unless the queue keeps it, and a key finds no completed or dead job.';
  if (state === 'groups')
    return 'No group was found. A group exists while it has a job or a pause.';
  const kind = `${after === null ? '' : 'more '}${state === 'all' ? 'waiting or running' : state}`;
  return `There are no ${kind} jobs${group === null ? '' : ' in this group'}.`;
}

function renderRetention(state: string, { info }: Listing): TemplateResult | typeof nothing {
  if (state !== 'dead' && state !== 'completed') return nothing;
  const [limits, noun] =
    state === 'dead' ? [info.keepDead, 'dead letter'] : [info.keepCompleted, 'completed job'];
  if (limits === undefined) return nothing;
  const { count, age } = limits;
  const jobs = count === undefined ? `${noun}s` : `up to ${formatCount(count, noun)}`;
  const time = age === undefined ? '' : ` for ${formatDuration(age)}`;
  return html`<p class="legend">This queue keeps ${jobs}${time}.</p>`;
}

/** Completed and dead jobs do not repeat. */
function describePurge(state: string): readonly [description: string, options: string] {
  const [description, options] = [`Remove all ${state} jobs`, `--purge --state ${state}`];
  if (state === 'dead' || state === 'completed') return [description, options];
  return [`${description} that do not repeat`, options];
}

function renderCommands(
  query: JobQuery,
  { info, jobs, group }: Listing,
  target: CommandTarget,
): TemplateResult {
  const { queue, state } = query;
  const shownState = STATES.find((name) => name === state);
  // On the page of a group, no command may act on the other groups.
  const scope = query.group === null ? '' : ` ${formatGroupOption(query.group)}`;
  const { paused, dead } = group ?? info;
  const noun = scope ? 'the jobs of this group' : 'jobs';
  const actions: (readonly [description: string, options: string])[] = [
    paused
      ? [`Deliver ${noun} again`, `--resume${scope}`]
      : [`Stop delivering ${noun}`, `--pause${scope}`],
  ];
  // In a list, a real ID would change under the cursor, and could make a user remove the wrong job.
  const own = jobs.find(({ id }) => `${id}` === query.job);
  const id = own?.id ?? 'ID';
  const has = (wanted: string): boolean => (own ? [own] : jobs).some((it) => it.state === wanted);
  if (jobs.length > 0)
    actions.push(['Show a whole job', `--get ${id}`], ['Remove a job', `--remove ${id}`]);
  if (has('dead')) actions.push(['Retry one dead letter', `--retry ${id}`]);
  if (dead > 0) actions.push([`Retry ${formatCount(dead, 'dead letter')}`, `--retry-dead${scope}`]);
  if (has('delayed')) actions.push(['Make a job ready now', `--promote ${id}`]);
  if (isByState(query) && shownState) actions.push(describePurge(shownState));
  if (group) actions.push(['Remove its waiting and dead jobs', `--purge${scope}`]);
  const settings = `--max-attempts ${info.maxAttempts} --backoff ${info.backoff}`;
  actions.push(['Change the settings', settings]);
  return html`<section aria-labelledby="commands-title">
    <div class="head"><h2 id="commands-title">Commands</h2><p class="legend">The dashboard is read-only</p></div>
    <dl>${actions.map(([description, options]) => html`<dt>${description}</dt><dd><code>${formatQueueCommand(queue, options, target)}</code></dd>`)}</dl>
    <p class="legend">In a project, write <code>npx raftmq</code>, and in a checkout <code>npm run -s raftmq --</code>.</p>
  </section>`;
}
