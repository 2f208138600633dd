import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { JobRow } from '../protocol/dashboard-events.ts';
import { SUSPECT_CRASHES } from '../protocol/suspects.ts';
import { printable, unambiguous } from '../util/characters.ts';
import { formatCount, formatDuration, formatInterval, formatTime } from './format.ts';
import { linkTo } from './navigation.ts';

const COLUMNS = ['ID', 'Priority', 'Attempts', 'Times', 'Value and outcome'];

export type JobTable = {
  readonly queue: string;
  readonly jobs: readonly JobRow[];
  readonly showsState: boolean;
};

/** Keys, groups, values, results, reasons and the names of workers are untrusted input, and must only be rendered as text. */
export function renderJobTable(table: JobTable): TemplateResult {
  return html`<table>
    <thead><tr>${COLUMNS.map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
    <tbody>${repeat(
      table.jobs,
      ({ id }) => id,
      (job) => renderJob(job, table),
    )}</tbody>
  </table>`;
}

function renderJob(job: JobRow, { queue, showsState }: JobTable): TemplateResult {
  const { id, state, priority, attempts, key, value, reason } = job;
  return html`<tr>
    <th scope="row"><a href=${linkTo({ queue, job: `${id}` })}>${id}</a>${showsState ? html`<p class="state">${state}</p>` : nothing}${job.removed ? html`<p class="crashes">Removed, stopping</p>` : nothing}</th>
    <td data-label="Priority">${priority}</td>
    <td data-label="Attempts">${attempts} of ${job.maxAttempts}${renderCrashes(job)}${renderShutdowns(job)}</td>
    <td class="times">${renderTimes(job)}</td>
    <td>
      ${key === undefined ? nothing : html`<p class="muted">Key <code>${unambiguous(key)}</code>${renderRepeat(job)}</p>`}
      ${renderGroup(queue, job)}
      <pre>${printable(value)}</pre>
      ${renderReplacement(job)}${renderOutput(job)}
      ${reason ? html`<pre class="reason" tabindex="0">${reason.split('\n').map(printable).join('\n')}</pre>` : nothing}
    </td>
  </tr>`;
}

function renderGroup(queue: string, { group, held }: JobRow): TemplateResult | typeof nothing {
  if (group === undefined) return nothing;
  const wait = held ? html` <span class="held">Held: waits for its group</span>` : nothing;
  return html`<p class="muted">Group <a href=${linkTo({ queue, group })}><code>${unambiguous(group)}</code></a>${wait}</p>`;
}

function renderCrashes({ state, crashes }: JobRow): TemplateResult | typeof nothing {
  if (!crashes) return nothing;
  const isSuspect = state !== 'dead' && state !== 'completed' && crashes >= SUSPECT_CRASHES;
  const text = `${isSuspect ? 'Suspect, ' : ''}${formatCount(crashes, 'crash', 'crashes')}`;
  return html`<p class="crashes">${text}</p>`;
}

function renderShutdowns({ shutdowns }: JobRow): TemplateResult | typeof nothing {
  return shutdowns ? html`<p class="crashes">${formatCount(shutdowns, 'shutdown')}</p>` : nothing;
}

function renderReplacement({ replacement }: JobRow): TemplateResult | typeof nothing {
  if (replacement === undefined) return nothing;
  return html`<p class="muted">Replaced after this run${renderRepeat(replacement)}</p>
    <pre>${printable(replacement.value)}</pre>`;
}

function renderOutput({ state, progress, result, resultError }: JobRow): TemplateResult {
  const render = (label: string, text: string | undefined) =>
    text === undefined
      ? nothing
      : html`<pre class="output"><span class="muted">${label}</span> ${printable(text)}</pre>`;
  return html`${state === 'completed' ? nothing : render('Progress', progress)}
    ${render('Result', result)}${render('Result not stored:', resultError)}`;
}

function renderTimes({
  tickAt,
  readyAt,
  startedAt,
  worker,
  failedAt,
  completedAt,
  publishedAt,
}: JobRow): TemplateResult {
  const durationMs = startedAt && completedAt && Math.max(0, completedAt - startedAt);
  return html`${durationMs === undefined ? nothing : html`<p>Took <b>${formatDuration(durationMs)}</b></p>`}
    ${tickAt === readyAt ? nothing : renderTime('Tick', tickAt)}
    ${renderTime('Due', readyAt)}${completedAt ? renderTime('Completed', completedAt) : renderTime('Started', startedAt)}
    ${worker === undefined ? nothing : html`<p class="worker">Worker <code>${unambiguous(worker)}</code></p>`}
    ${renderTime('Failed', failedAt)}${renderTime('Published', publishedAt)}`;
}

function renderTime(label: string, at: number | undefined): TemplateResult | typeof nothing {
  if (at === undefined) return nothing;
  const iso = new Date(at).toJSON();
  // A cron expression may have no further tick.
  if (iso === null) return html`<p>${label} never</p>`;
  return html`<p>${label} <time datetime=${iso} title=${iso}>${formatTime(at)}</time>
    <span class="muted">(${formatDistance(at - Date.now())})</span></p>`;
}

function formatDistance(ms: number): string {
  if (Math.abs(ms) < 1000) return 'now';
  const duration = formatDuration(Math.round(Math.abs(ms) / 1000) * 1000);
  return ms > 0 ? `in ${duration}` : `${duration} ago`;
}

function renderRepeat({ repeat: rule }: Pick<JobRow, 'repeat'>): TemplateResult | typeof nothing {
  if (rule === undefined) return nothing;
  if ('cron' in rule) {
    return html`, repeats at <code>${printable(rule.cron)}</code> in ${printable(rule.timeZone ?? 'UTC')}`;
  }
  return html`, repeats every ${formatInterval(rule.every)}`;
}
