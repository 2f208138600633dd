import { html, nothing, type TemplateResult } from 'lit-html';
import type { CommandTarget, JobListing, JobQuery } from '../protocol/dashboard-events.ts';
import { formatBytes } from '../util/bytes.ts';
import { printable, unambiguous } from '../util/characters.ts';
import {
  capitalize,
  formatCount,
  formatDuration,
  formatInteger,
  formatInterval,
} from './format.ts';
import { renderJobTable } from './jobs-view.ts';
import { formatQueueCommand } from './queue-commands.ts';
import { linkToGroup, linkToJob, linkToQueue, type QueuePage } from './queue-page.ts';
import { renderRestriction } from './queues-view.ts';

type Listing = Extract<JobListing, { info: unknown }>;

const STATES = ['ready', 'running', 'delayed', 'completed', 'dead'] as const;
const TABS = [...STATES, 'repeating'] as const;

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
    ...(info.rateLimit
      ? [
          [
            `${formatInteger(info.rateLimit.count)} in ${formatInterval(info.rateLimit.period)}`,
            'rate limit',
          ],
        ]
      : []),
    ...(info.maxRunning ? [[formatInteger(info.maxRunning), 'limit of running jobs']] : []),
    ...(info.maxRunningPerGroup
      ? [[formatInteger(info.maxRunningPerGroup), 'limit for each group']]
      : []),
    ...(info.held ? [[formatInteger(info.held), 'held for a turn in a group']] : []),
    ...(info.suspects
      ? [[formatInteger(info.suspects), info.suspects === 1 ? 'suspect' : 'suspects']]
      : []),
    ...(info.crashed ? [[formatInteger(info.crashed), 'dead after crashes']] : []),
  ];
  return html`<div class="figures">
    ${figures.map(([value, label]) => html`<div class="figure"><b>${value}</b><span>${label}</span></div>`)}
  </div>`;
}

function renderForwarding({ info }: Listing): TemplateResult | typeof nothing {
  const { deadLetterQueue: target, unforwarded } = info;
  if (target === undefined) return nothing;
  const backlog = unforwarded
    ? html` <span class="unforwarded">${formatCount(unforwarded, 'unforwarded letter')}: that queue or the cluster has no room.</span>`
    : nothing;
  return html`<p class="legend forwarding">The dead letter queue is <a href=${linkToQueue(target)}><code>${unambiguous(target)}</code></a>.${backlog}</p>`;
}

/** Returns false for the page of one job or of a group, whose jobs can be in any state. */
function isByState({ job, group }: JobQuery): boolean {
  return job === null && group === null;
}

function renderJobs(query: JobQuery, listing: Listing): TemplateResult {
  const { queue, state, after, group } = query;
  const { info, jobs, next, jobsProblem } = listing;
  const linkToPage = (cursor?: string): string =>
    group === null ? linkToQueue(queue, state, cursor) : linkToGroup(queue, group, cursor);
  const tabs = TABS.map((name) => {
    const count = info[name];
    if (count === undefined) return nothing;
    const current = name === state && isByState(query) ? 'page' : 'false';
    return html`<a href=${linkToQueue(queue, name)} aria-current=${current}
      >${capitalize(name)} <b>${formatInteger(count)}</b></a>`;
  });
  const content =
    jobs.length > 0
      ? renderJobTable({
          queue,
          jobs,
          showsState: !isByState(query) || state === 'repeating',
        })
      : html`<p class="muted empty">${printable(jobsProblem ?? describeEmptyList(query))}</p>`;
  return html`<section aria-label="Jobs">
    <div class="head">
      <nav class="choice" aria-label="State of the jobs">${tabs}</nav>
      ${renderLookup(query)}
    </div>
    ${isByState(query) ? renderRetention(state, listing) : renderGroupLegend(query)}
    ${content}
    <p class="pages">
      ${after === null ? nothing : html`<a href=${linkToPage()}>First page</a>`}
      ${next === null ? nothing : html`<a href=${linkToPage(next)}>Next page</a>`}
    </p>
  </section>`;
}

function renderGroupLegend({ job, group }: JobQuery): TemplateResult | typeof nothing {
  if (job !== null || group === null) return nothing;
  return html`<p class="legend">The jobs that have a turn in the group <code>${unambiguous(group)}</code> come first, and then the held ones in order.</p>`;
}

function describeEmptyList({ state, after, job, group }: JobQuery): string {
  if (job !== null)
    return 'No job has this ID or key. A finished job is gone unless the queue keeps it, and a key finds no completed or dead job.';
  const more = after === null ? '' : 'more ';
  if (group === null) return `There are no ${more}${state} jobs.`;
  return `There are no ${more}jobs in this group. A job joins its group when it is due, and leaves when it ends.`;
}

function renderLookup({ queue, job }: JobQuery): TemplateResult {
  // The content security policy forbids submitting a form, so the handler navigates instead.
  const onSubmit = (event: SubmitEvent): void => {
    event.preventDefault();
    const text = new FormData(event.target as HTMLFormElement).get('job');
    location.assign(linkToJob(queue, `${text}`));
  };
  return html`<form role="search" @submit=${onSubmit}>
    <input name="job" type="search" value=${job ?? ''} placeholder="Job ID or key"
      aria-label="Job ID or key" autocomplete="off" spellcheck="false">
    <button>Find</button>
  </form>`;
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
  { info, jobs }: Listing,
  target: CommandTarget,
): TemplateResult {
  const { queue, state } = query;
  const shownState = STATES.find((name) => name === state);
  const actions: readonly (readonly [description: string, options: string])[] = [
    info.paused ? ['Deliver jobs again', '--resume'] : ['Stop delivering jobs', '--pause'],
    // A real ID would change under the cursor, and could make a user remove the wrong job.
    ...(jobs.length > 0
      ? ([
          ['Show a whole job', '--get ID'],
          ['Remove a job', '--remove ID'],
        ] as const)
      : []),
    ...(info.dead > 0
      ? ([
          ['Retry one dead letter', '--retry ID'],
          [`Retry ${formatCount(info.dead, 'dead letter')}`, '--retry-dead'],
        ] as const)
      : []),
    ...(jobs.some((it) => it.state === 'delayed')
      ? ([['Make a job ready now', '--promote ID']] as const)
      : []),
    ...(isByState(query) && shownState ? [describePurge(shownState)] : []),
    ['Change the settings', `--max-attempts ${info.maxAttempts} --backoff ${info.backoff}`],
  ];
  return html`<section aria-labelledby="commands-title">
    <div class="head"><h2 id="commands-title">Commands</h2><p class="legend">The dashboard is read-only</p></div>
    <dl>${actions.map(([description, options]) => html`<dt>${description}</dt><dd><code>${formatQueueCommand(queue, options, target)}</code></dd>`)}</dl>
    <p class="legend">In a project, write <code>npx raftmq</code>, and in a checkout <code>npm run -s raftmq --</code>.</p>
  </section>`;
}
