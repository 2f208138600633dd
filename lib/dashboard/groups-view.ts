/** The names of groups are untrusted input, and must only be rendered as text. */
import { html, nothing, type TemplateResult } from 'lit-html';
import type { GroupDetails, GroupRow } from '../protocol/dashboard-events.ts';
import { unambiguous } from '../util/characters.ts';
import { capitalize, formatInteger } from './format.ts';
import { linkTo } from './navigation.ts';

const COUNTS = ['ready', 'running', 'delayed'] as const;

export function renderGroupTable(queue: string, groups: readonly GroupRow[]): TemplateResult {
  const renderRow = (row: GroupRow): TemplateResult => html`<tr>
    <th scope="row"><a href=${linkTo({ queue, group: row.group })}><code>${unambiguous(row.group)}</code></a>${row.paused ? html` <span class="paused">paused</span>` : nothing}</th>
    ${COUNTS.map((name) => html`<td data-label=${capitalize(name)}>${formatInteger(row[name])}</td>`)}
  </tr>`;
  return html`<table class="names">
    <thead><tr>${['group', ...COUNTS].map((name) => html`<th scope="col">${capitalize(name)}</th>`)}</tr></thead>
    <tbody>${groups.map(renderRow)}</tbody>
  </table>`;
}

/** Shows why a group waits, and its jobs by state. */
export function renderGroupHead(
  queue: string,
  counts: GroupDetails,
  shown: string,
): TemplateResult {
  const { group } = counts;
  const tabs = (['all', ...COUNTS, 'dead'] as const).map(
    (
      state,
    ) => html`<a href=${linkTo({ queue, group, state })} aria-current=${state === shown ? 'page' : 'false'}
      >${state === 'all' ? 'In order' : html`${capitalize(state)} <b>${formatInteger(counts[state])}</b>`}</a>`,
  );
  return html`<h3>Group <code>${unambiguous(group)}</code></h3>
    <p class="waits">${counts.waits.join(' ')}</p>
    <nav class="choice" aria-label="State of the group's jobs">${tabs}</nav>`;
}
