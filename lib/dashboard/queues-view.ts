import { html, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { QueueListing, QueueRow } from '../protocol/dashboard-events.ts';
import { formatBytes } from '../util/bytes.ts';
import { unambiguous } from '../util/characters.ts';
import { formatCount, formatDuration, formatInteger } from './format.ts';
import { linkToQueue } from './queue-page.ts';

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
const LIMIT_LABELS = {
  rateLimit: 'at its rate limit',
  maxRunning: 'at its limit of running jobs',
  rateLimitPerGroup: 'at the rate limit of its group',
};

/**
 * Renders the queues in the order of their names, so that rows stay in place. Names are untrusted
 * input and must only be rendered as text.
 */
export function renderQueues({ rows }: QueueListing): TemplateResult {
  const sorted = [...rows].sort((a, b) => (a.queue < b.queue ? -1 : 1));
  const hasCompleted = rows.some(({ completed }) => completed !== undefined);
  const columns = COLUMNS.filter((name) => name !== 'Completed' || hasCompleted);
  return html`<table aria-labelledby="queues-title">
    <thead><tr>${columns.map((name) => html`<th scope="col">${name}</th>`)}</tr></thead>
    <tbody>${repeat(
      sorted,
      ({ queue }) => queue,
      (row) => renderRow(row, hasCompleted),
    )}</tbody>
  </table>`;
}

/** Shows why a queue delivers no jobs at present. */
export function renderRestriction({ paused, limitedBy }: QueueRow): TemplateResult | '' {
  const text = paused ? 'paused' : limitedBy && LIMIT_LABELS[limitedBy];
  return text ? html` <span class="paused">${text}</span>` : '';
}

function renderCompleted({ queue, completed }: QueueRow): TemplateResult {
  if (completed === undefined) return html`<td data-label="Completed" class="muted">not kept</td>`;
  return html`<td data-label="Completed"><a href=${linkToQueue(queue, 'completed')}>${formatInteger(completed)}</a></td>`;
}

function renderWarnings({ suspects, unforwarded }: QueueRow): TemplateResult {
  return html`${suspects ? html` <span class="crashes">${formatCount(suspects, 'suspect')}</span>` : ''}${unforwarded ? html` <span class="unforwarded">${formatInteger(unforwarded)} unforwarded</span>` : ''}`;
}

function renderRow(row: QueueRow, hasCompleted: boolean): TemplateResult {
  const { queue, ready, running, delayed, dead, bytes, age, held } = row;
  return html`<tr>
    <th scope="row"><a href=${linkToQueue(queue)}>${unambiguous(queue)}</a>${renderRestriction(row)}${renderWarnings(row)}</th>
    <td data-label="Ready">${formatInteger(ready)}${held ? html` <span class="muted">(${formatInteger(held)} held)</span>` : ''}</td>
    <td data-label="Running">${formatInteger(running)}</td>
    <td data-label="Delayed">${formatInteger(delayed)}</td>
    ${hasCompleted ? renderCompleted(row) : ''}
    <td data-label="Dead" class=${dead > 0 ? 'dead' : ''}>${dead > 0 ? html`<a href=${linkToQueue(queue, 'dead')}>${formatInteger(dead)}</a>` : 0}</td>
    <td data-label="Size">${formatBytes(bytes)}</td>
    <td data-label="Oldest ready job">${ready > 0 ? formatDuration(age) : 'none'}</td>
  </tr>`;
}

export function describeQueues({ count, rows }: QueueListing): string {
  const total = formatCount(count, 'queue');
  if (rows.length === count) return total;
  return `${formatInteger(rows.length)} of ${total}, chosen by the age and size of their backlog`;
}
