import { html, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { QueueSummary } from '../protocol/client/queue-fields.ts';
import type { QueueResults } from '../protocol/dashboard-events.ts';
import type { QueueQuery } from '../protocol/dashboard-query.ts';
import { LIMIT_LABELS } from '../protocol/group-waits.ts';
import { formatBytes } from '../util/bytes.ts';
import { printable, unambiguous } from '../util/characters.ts';
import { formatCount, formatDuration, formatInteger, formatTime } from './format.ts';
import type { DashboardModel } from './model.ts';
import { linkTo, renderPages, renderSearch } from './navigation.ts';

const COLUMNS = [
  'Queue',
  'Ready',
  'Running',
  'Delayed',
  'Completed',
  'Dead',
  'Size',
  'Oldest ready job',
];

/**
 * Renders the queues in the order of their names, so that rows stay in place. Names are untrusted
 * input and must only be rendered as text.
 */
export function renderQueues(rows: readonly QueueSummary[]): TemplateResult {
  const sorted = [...rows].sort((a, b) => (a.queue < b.queue ? -1 : 1));
  const hasCompleted = rows.some(({ completed }) => completed !== undefined);
  const columns = COLUMNS.filter((name) => name !== 'Completed' || hasCompleted);
  return html`<table class="names" aria-label="Queues">
    <thead><tr>${columns.map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
    <tbody>${repeat(
      sorted,
      ({ queue }) => queue,
      (row) => renderRow(row, hasCompleted),
    )}</tbody>
  </table>`;
}

export function renderQueueSearch(prefix: string): TemplateResult {
  return renderSearch("Start of a queue's name", {}, 'queues', prefix);
}

const LOADING: QueueResults = { problem: 'Loading the queues…' };

/** Renders the page that lists all queues, or those with a prefix. */
export function renderQueueResults({ prefix }: QueueQuery, results: QueueResults | null) {
  const { rows = [], next = null, problem = 'No queue has such a name.' } = results ?? LOADING;
  return html`<section class="head">
      <h2>Queues</h2>${renderQueueSearch(prefix)}<a href="./">Back to the cluster</a>
    </section>
    ${rows.length > 0 ? renderQueues(rows) : html`<p class="muted empty">${printable(problem)}</p>`}
    ${renderPages(next)}`;
}

/** Shows why a queue delivers no jobs at present. */
export function renderRestriction({ paused, limitedBy }: QueueSummary): TemplateResult | '' {
  const text = paused ? 'paused' : limitedBy && LIMIT_LABELS[limitedBy];
  return text ? html` <span class="paused">${text}</span>` : '';
}

function renderCompleted({ queue, completed }: QueueSummary): TemplateResult {
  if (completed === undefined) return html`<td data-label="Completed" class="muted">not kept</td>`;
  return html`<td data-label="Completed"><a href=${linkTo({ queue, state: 'completed' })}>${formatInteger(completed)}</a></td>`;
}

function renderWarnings({ suspects, unforwarded }: QueueSummary): TemplateResult {
  return html`${suspects ? html` <span class="crashes">${formatCount(suspects, 'suspect')}</span>` : ''}${unforwarded ? html` <span class="unforwarded">${formatInteger(unforwarded)} unforwarded</span>` : ''}`;
}

function renderRow(row: QueueSummary, hasCompleted: boolean): TemplateResult {
  const { queue, ready, running, delayed, dead, bytes, age, held } = row;
  return html`<tr>
    <th scope="row"><a href=${linkTo({ queue })}>${unambiguous(queue)}</a>${renderRestriction(row)}${renderWarnings(row)}</th>
    <td data-label="Ready">${formatInteger(ready)}${held ? html` <span class="muted">(${formatInteger(held)} held)</span>` : ''}</td>
    <td data-label="Running">${formatInteger(running)}</td>
    <td data-label="Delayed">${formatInteger(delayed)}</td>
    ${hasCompleted ? renderCompleted(row) : ''}
    <td data-label="Dead" class=${dead > 0 ? 'dead' : ''}>${dead > 0 ? html`<a href=${linkTo({ queue, state: 'dead' })}>${formatInteger(dead)}</a>` : 0}</td>
    <td data-label="Size">${formatBytes(bytes)}</td>
    <td data-label="Oldest ready job">${ready > 0 ? formatDuration(age) : 'none'}</td>
  </tr>`;
}

export function describeQueues(model: DashboardModel): TemplateResult {
  const { count, rows } = model.queues;
  if (model.isOverdue(model.queuesAt))
    return html`<b class="paused">Not updated since ${formatTime(model.toEpoch(model.queuesAt))}</b>`;
  const total = html`<a href=${linkTo({ queues: '' })}>${formatCount(count, 'queue')}</a>`;
  if (rows.length === count) return total;
  return html`${formatInteger(rows.length)} of ${total}, chosen by the age and size of their backlog`;
}
