import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import { formatCount, formatDuration, formatTime } from './format.ts';
import type { Leadership, NodeOutage, Timeline, TimelineItem } from './timeline.ts';

/** The selectable widths of the visible time range, as a label and a duration in ms. */
export const SPANS: readonly (readonly [string, number])[] = [
  ['10 minutes', 600_000],
  ['1 hour', 3_600_000],
  ['1 day', 86_400_000],
  ['1 week', 604_800_000],
];
/** A leadership bar gets a label if it covers at least this fraction of the visible range. */
const MIN_LABELED_FRACTION = 0.07;
/** How far the timeline scrolls back, as a multiple of the visible range. */
const MAX_SCREENS = 60;
const MIN_RANGE_MS = 60_000;
const MAX_TICKS_PER_SCREEN = 5;

export type TimelineRange = { readonly from: number; readonly to: number; readonly span: number };

export function chooseTimeRange({ items }: Timeline, span: number, now: number): TimelineRange {
  const historyMs = Math.max(MIN_RANGE_MS, (now - (items.at(-1)?.at ?? now)) * 1.04);
  const length = Math.min(MAX_SCREENS * span, historyMs);
  return { from: now - length, to: now, span: Math.min(span, length) };
}

/** Renders one lane per node, with its leaderships and outages, above the event markers. */
export function renderTimeline(
  timeline: Timeline,
  ids: readonly number[],
  range: TimelineRange,
  selected: number | null,
): TemplateResult {
  const { from, to, span } = range;
  const leftPercent = (at: number): string =>
    `${(Math.min(1, Math.max(0, (at - from) / (to - from))) * 100).toFixed(3)}%`;
  // Styles are set through the `style` property, because the content security policy forbids
  // `style` attributes.
  const style = ({ from, until }: Leadership | NodeOutage): string =>
    `left: ${leftPercent(from)}; width: calc(${leftPercent(until ?? to)} - ${leftPercent(from)})`;
  const isVisible = ({ until }: Leadership | NodeOutage): boolean => (until ?? to) > from;
  const lanes = ids.map((id) => {
    const outages = timeline.outages.filter((period) => period.node === id && isVisible(period));
    const leaderships = timeline.leaderships.filter(
      (period) => period.node === id && isVisible(period),
    );
    return html`<div class="lane"><b>${id}</b>
      ${outages.map((period) => {
        const title = `Unreachable since ${formatTime(period.from)}`;
        return html`<i class="outage" title=${title} .style=${style(period)}></i>`;
      })}
      ${leaderships.map((period) => renderLeadership(period, style(period), range, selected))}
    </div>`;
  });
  const marks = timeline.items.filter(({ at, kind }) => at > from && kind !== 'leader');
  return html`<div class="time" .style="width: ${((to - from) / span) * 100}%">${lanes}
    <div class="marks">${marks.map(({ at, kind, text }) => {
      return html`<i class=${kind} title="${formatTime(at)} ${text}" .style="left: ${leftPercent(at)}"></i>`;
    })}</div>
    <div class="ticks">${tickTimes(range).map((at) => {
      return html`<time .style="left: ${leftPercent(at)}">${formatTime(at).replace(/:00$/, '')}</time>`;
    })}</div>
  </div>`;
}

function renderLeadership(
  { node, term, from, until }: Leadership,
  style: string,
  { to, span }: TimelineRange,
  selected: number | null,
): TemplateResult {
  const isWide = (until ?? to) - from > span * MIN_LABELED_FRACTION;
  const label =
    `Node ${node} was the leader in term ${term} from ` +
    `${formatTime(from)}${until ? ` to ${formatTime(until)}` : ''}`;
  return html`<button type="button" class="leadership" data-do="election" data-term=${term}
    title=${label} aria-label="${label}. Show this election." aria-pressed=${term === selected}
    .style=${style}>${isWide ? html`<span>term ${term}</span>` : nothing}</button>`;
}

const TICK_STEPS_MS = [
  10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400, 172_800,
].map((seconds) => seconds * 1000);

function tickTimes({ from, to, span }: TimelineRange): readonly number[] {
  const step = TICK_STEPS_MS.find((ms) => span / ms <= MAX_TICKS_PER_SCREEN) ?? span;
  const first = Math.ceil(from / step) * step;
  return Array.from({ length: Math.floor((to - first) / step) + 1 }, (_, i) => first + i * step);
}

export function renderSpanButtons(selected: number): readonly TemplateResult[] {
  return SPANS.map(([name, ms]) => {
    return html`<button type="button" data-do="span" data-ms=${ms}
      aria-pressed=${ms === selected}>${name}</button>`;
  });
}

/** The maximum length of the event list. Scrolling the timeline reveals older events. */
const MAX_ITEMS = 60;

/** @param until The time to which the timeline is scrolled back, or null at the present. */
export function renderEventList(items: readonly TimelineItem[], until: number | null) {
  const earlier = items.filter(({ at }) => until === null || at <= until);
  const [now, omitted] = [Date.now(), earlier.length - MAX_ITEMS];
  const rows = repeat(
    earlier.slice(0, MAX_ITEMS),
    ({ id }) => id,
    ({ at, kind, text, term }) => html`<li class=${kind}>
      <time datetime=${new Date(at).toISOString()}
        title="${formatDuration(now - at)} ago">${formatTime(at, now)}</time>
      <span>${text} ${term && html`<button type="button" data-do="election" data-term=${term}>show election</button>`}</span>
    </li>`,
  );
  const back = html`<button type="button" data-do="span">Back to the present</button>`;
  return html`${until && html`<li><b>Until ${formatTime(until)}</b>${back}</li>`}${rows}
    ${omitted > 0 ? html`<li class="muted">And ${formatCount(omitted, 'earlier event')}</li>` : nothing}`;
}
