import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import { clock, duration } from './format.ts';
import type { Absence, Item, Leadership, Past } from './timeline.ts';

/** How much time is seen at once, if there is so much to tell of: a label and ms. */
export const SPANS: readonly (readonly [string, number])[] = [
  ['10 minutes', 600_000],
  ['hour', 3_600_000],
  ['day', 86_400_000],
  ['week', 604_800_000],
];
/** A leadership has its name on it if it takes that part of what is seen. */
const WITH_NAME = 0.07;
/** One can scroll back so many times as far as is seen at once. */
const SCREENS_MAX = 60;
const LEAST_MS = 60_000;
const TICKS = 5;

export type Extent = { readonly from: number; readonly to: number; readonly span: number };

export function extentOf({ items }: Past, span: number, now: number): Extent {
  const known = Math.max(LEAST_MS, (now - (items.at(-1)?.at ?? now)) * 1.04);
  const length = Math.min(SCREENS_MAX * span, known);
  return { from: now - length, to: now, span: Math.min(span, length) };
}

export function drawRibbon(
  past: Past,
  ids: readonly number[],
  extent: Extent,
  chosen: number | null,
): TemplateResult {
  const { from, to, span } = extent;
  const across = (at: number): string =>
    `${(Math.min(1, Math.max(0, (at - from) / (to - from))) * 100).toFixed(3)}%`;
  // styles are set as properties: the page allows none that stand in its text
  const place = ({ from, until }: Leadership | Absence): string =>
    `left: ${across(from)}; width: calc(${across(until ?? to)} - ${across(from)})`;
  const isSeen = ({ until }: Leadership | Absence): boolean => (until ?? to) > from;
  const lanes = ids.map((id) => {
    const absences = past.absences.filter((one) => one.node === id && isSeen(one));
    const leaderships = past.leaderships.filter((one) => one.node === id && isSeen(one));
    return html`<div class="lane"><b>${id}</b>
      ${absences.map((one) => {
        const title = `not reached since ${clock(one.from)}`;
        return html`<i class="absence" title=${title} .style=${place(one)}></i>`;
      })}
      ${leaderships.map((one) => drawLeadership(one, place(one), extent, chosen))}
    </div>`;
  });
  const marks = past.items.filter(({ at, kind }) => at > from && kind !== 'leader');
  return html`<div class="time" .style="width: ${((to - from) / span) * 100}%">${lanes}
    <div class="marks">${marks.map(({ at, kind, text }) => {
      return html`<i class=${kind} title="${clock(at)} ${text}" .style="left: ${across(at)}"></i>`;
    })}</div>
    <div class="ticks">${ticksIn(extent).map((at) => {
      return html`<time .style="left: ${across(at)}">${clock(at).replace(/:00$/, '')}</time>`;
    })}</div>
  </div>`;
}

function drawLeadership(
  { node, term, from, until }: Leadership,
  place: string,
  { to, span }: Extent,
  chosen: number | null,
): TemplateResult {
  const isWide = (until ?? to) - from > span * WITH_NAME;
  const told = `Node ${node} led term ${term} from ${clock(from)}${until ? ` to ${clock(until)}` : ''}`;
  return html`<button type="button" class="leadership" data-do="election" data-term=${term}
    title=${told} aria-label="${told}: show its election" aria-pressed=${term === chosen}
    .style=${place}>${isWide ? html`<span>term ${term}</span>` : nothing}</button>`;
}

const STEPS = [10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400, 172_800].map(
  (seconds) => seconds * 1000,
);

function ticksIn({ from, to, span }: Extent): readonly number[] {
  const step = STEPS.find((ms) => span / ms <= TICKS) ?? span;
  const first = Math.ceil(from / step) * step;
  return Array.from({ length: Math.floor((to - first) / step) + 1 }, (_, i) => first + i * step);
}

export function drawSpans(chosen: number): readonly TemplateResult[] {
  return SPANS.map(([name, ms]) => {
    return html`<button type="button" data-do="span" data-ms=${ms}
      aria-pressed=${ms === chosen}>${name}</button>`;
  });
}

/** Lines of the list; the time line leads to the others. */
const ITEMS_MAX = 60;

export function drawItems(items: readonly Item[], until: number, now: number) {
  const seen = items.filter(({ at }) => at <= until).slice(0, ITEMS_MAX);
  return repeat(
    seen,
    ({ id }) => id,
    ({ at, kind, text, term }) => html`<li class=${kind}>
      <time datetime=${new Date(at).toISOString()}
        title="${duration(now - at)} ago">${clock(at, now)}</time>
      <span>${text} ${term ? toElection(term) : nothing}</span>
    </li>`,
  );
}

function toElection(term: number): TemplateResult {
  return html`<button type="button" data-do="election" data-term=${term}>messages</button>`;
}
