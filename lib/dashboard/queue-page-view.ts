import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { JobListing, JobQuery, JobRow } from '../protocol/dashboard-events.ts';
import { printable, unambiguous } from '../util/characters.ts';
import { capitalize, formatBytes, formatCount, formatDuration, formatInteger } from './format.ts';
import { formatQueueCommand } from './queue-commands.ts';
import { linkToQueue, type QueuePage } from './queue-page.ts';

type Listing = Extract<JobListing, { info: unknown }>;

const STATES = ['ready', 'running', 'delayed', 'dead'] as const;

/** Names, values and reasons are untrusted input, and must only be rendered as text. */
export function renderQueuePage(page: QueuePage): TemplateResult {
  const { query, listing } = page;
  const isPaused = listing !== null && 'info' in listing && listing.info.paused;
  const title = html`<section class="head">
    <h2>Queue <code>${unambiguous(query.queue)}</code>${isPaused ? html` <span class="paused">paused</span>` : nothing}</h2>
    <a href="./">Back to the cluster</a>
  </section>`;
  if (listing === null) return html`${title}<p class="muted">Loading the queue…</p>`;
  if ('problem' in listing) return html`${title}<p class="muted">${printable(listing.problem)}</p>`;
  return html`${title}${renderFigures(page, listing)}${renderJobs(query, listing)}${renderCommands(query, listing)}`;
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
  ];
  return html`<div class="figures">
    ${figures.map(([value, label]) => html`<div class="figure"><b>${value}</b><span>${label}</span></div>`)}
  </div>`;
}

function renderJobs({ queue, state, after }: JobQuery, listing: Listing): TemplateResult {
  const { info, jobs, next, jobsProblem } = listing;
  const tabs = STATES.map(
    (
      name,
    ) => html`<a href=${linkToQueue(queue, name)} aria-current=${name === state ? 'page' : 'false'}
      >${capitalize(name)} <b>${formatInteger(info[name])}</b></a>`,
  );
  const table = html`<table>
    <thead><tr>${['ID', 'Priority', 'Attempts', 'Value and last failure'].map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
    <tbody>${repeat(
      jobs,
      ({ id }) => id,
      (job) => renderJob(job, info.maxAttempts),
    )}</tbody>
  </table>`;
  const empty = jobsProblem ?? `There are no ${after === null ? '' : 'more '}${state} jobs.`;
  return html`<section aria-label="Jobs">
    <nav class="choice" aria-label="State of the jobs">${tabs}</nav>
    ${jobs.length > 0 ? table : html`<p class="muted empty">${printable(empty)}</p>`}
    <p class="pages">
      ${after === null ? nothing : html`<a href=${linkToQueue(queue, state)}>First page</a>`}
      ${next === null ? nothing : html`<a href=${linkToQueue(queue, state, next)}>Next page</a>`}
    </p>
  </section>`;
}

function renderJob(
  { id, priority, attempts, value, reason }: JobRow,
  maxAttempts: number,
): TemplateResult {
  return html`<tr>
    <th scope="row">${id}</th>
    <td>${priority}</td>
    <td>${attempts} of ${maxAttempts}</td>
    <td>
      <pre>${printable(value)}</pre>
      ${reason ? html`<pre class="reason">${reason.split('\n').map(printable).join('\n')}</pre>` : nothing}
    </td>
  </tr>`;
}

function renderCommands({ queue, state }: JobQuery, { info, jobs }: Listing): TemplateResult {
  const shownState = STATES.find((name) => name === state) ?? 'ready';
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
      ? ([[`Retry ${formatCount(info.dead, 'dead letter')}`, '--retry-dead']] as const)
      : []),
    [`Remove all ${shownState} jobs`, `--purge --state ${shownState}`],
    ['Change the settings', `--max-attempts ${info.maxAttempts} --backoff ${info.backoff}`],
    ['Delete the queue', '--delete'],
  ];
  return html`<section aria-labelledby="commands-title">
    <div class="head"><h2 id="commands-title">Commands</h2><p class="legend">The dashboard is read-only</p></div>
    <dl>${actions.map(([description, options]) => html`<dt>${description}</dt><dd><code>${formatQueueCommand(queue, options)}</code></dd>`)}</dl>
  </section>`;
}
