import { html, nothing, svg, type TemplateResult } from 'lit-html';
import type { TracedMessageKind } from '../protocol/dashboard-events.ts';
import type { Flight, Scene } from './election-diagram.ts';
import { duration } from './format.ts';

const WIDTH = 1200;
const SIDE = 74;
const TOP = 34;
const LANE = 36;
/** How long mail is drawn to take of which nobody knows when it left, or that never came, in ms. */
const UNKNOWN_MS = 12;

const WORDS: Readonly<Record<TracedMessageKind, (flight: Flight) => string>> = {
  PreVote: ({ term }) => `would you vote for me in term ${term}?`,
  PreVoteReply: ({ detail }) => (detail === 1 ? 'I would' : 'I would not'),
  RequestVote: ({ term }) => `vote for me in term ${term}`,
  RequestVoteReply: ({ detail }) => (detail === 1 ? 'you have my vote' : 'you do not get my vote'),
  TimeoutNow: () => 'lead after me',
  Heartbeat: ({ term }) => `I lead term ${term}`,
};

export function drawScene(scene: Scene, ids: readonly number[]): TemplateResult {
  const { from, to, leadership, former, flights } = scene;
  const x = (at: number): number => round(SIDE + ((at - from) / (to - from)) * (WIDTH - SIDE - 8));
  const y = (id: number): number => TOP + LANE * (ids.indexOf(id) + 0.5);
  const height = TOP + LANE * ids.length + 22;
  const elected = x(leadership.from);
  const gapFrom = x(Math.max(from, leadership.from - (leadership.gapMs ?? 0)));
  const reign = (id: number, start: number, end: number) =>
    svg`<rect class="reign" x=${start} y=${y(id) - 4} width=${end - start} height="8" rx="4" />`;
  return html`<svg viewBox="0 0 ${WIDTH} ${height}" role="img">
    <title>${tellScene(scene)}</title>
    <rect class="gap" x=${gapFrom} y=${TOP - 6}
      width=${elected - gapFrom} height=${LANE * ids.length + 12} />
    ${ids.map((id) => {
      return svg`<text class="name" x="4" y=${y(id) + 4}>node ${id}</text>
        <line class="lane" x1=${SIDE} x2=${WIDTH - 8} y1=${y(id)} y2=${y(id)} />`;
    })}
    ${former && reign(former.node, x(from), gapFrom)}
    ${reign(leadership.node, elected, x(to))}
    ${flights.map((flight) => drawFlight(flight, x, y))}
    ${former && svg`<text x=${SIDE} y="16">term ${former.term}: node ${former.node}</text>`}
    <text x=${round((gapFrom + elected) / 2)} y="16" text-anchor="middle">
      ${leadership.gapMs === null ? nothing : duration(leadership.gapMs)}</text>
    <text x=${x(to)} y="16" text-anchor="end">term ${leadership.term}: node ${leadership.node}</text>
    ${ticksIn(scene).map((ms) => {
      const told = ms === 0 ? '0' : duration(ms);
      return svg`<text class="tick" x=${x(from + ms)} y=${height - 4}
        text-anchor="middle">${told}</text>`;
    })}
  </svg>`;
}

function drawFlight(flight: Flight, x: (at: number) => number, y: (id: number) => number) {
  const { from, to, kind, sentAt, at, detail } = flight;
  const begins = sentAt ?? (at ?? 0) - UNKNOWN_MS;
  const ends = at ?? begins + UNKNOWN_MS;
  const part = at === null ? 0.45 : 1;
  const [x1, y1] = [x(begins), y(from)];
  const [x2, y2] = [round(x1 + (x(ends) - x1) * part), round(y1 + (y(to) - y1) * part)];
  const isNo = kind.endsWith('Reply') && detail === 0;
  const how = at === null ? ', which never arrives' : '';
  const end = kind === 'Heartbeat' ? nothing : svg`<circle cx=${x2} cy=${y2} r="2.5" />`;
  return svg`<g class="flight ${kind}${isNo ? ' no' : ''}">
    <title>node ${from} to node ${to}: ${WORDS[kind](flight)}${how}</title>
    <line x1=${x1} y1=${y1} x2=${x2} y2=${y2} />
    ${at === null ? svg`<path d="M${x2 - 3} ${y2 - 3}l6 6m0-6l-6 6" />` : end}
  </g>`;
}

/** In ms since its begin. */
function ticksIn({ from, to }: Scene): readonly number[] {
  const step = [50, 100, 200, 500, 1000].find((ms) => (to - from) / ms <= 12) ?? 1000;
  // the last one needs room for its name
  const count = Math.floor((to - from) / step - 0.2) + 1;
  return Array.from({ length: count }, (_, i) => i * step);
}

function tellScene({ leadership, former }: Scene): string {
  const { node, term, gapMs } = leadership;
  const before = former ? `Node ${former.node} led term ${former.term}. ` : '';
  const gap = gapMs === null ? '' : ` after ${duration(gapMs)} without a leader`;
  return `${before}Node ${node} was elected for term ${term}${gap}.`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
