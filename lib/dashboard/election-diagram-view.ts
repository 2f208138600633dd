import { html, nothing, svg, type TemplateResult } from 'lit-html';
import type { TracedMessageKind } from '../protocol/dashboard-events.ts';
import type { ElectionDiagram, MessageArrow } from './election-diagram.ts';
import { formatDuration } from './format.ts';

const FULL_WIDTH = 1200;
/** Below this many pixels, the diagram is drawn narrower, because scaled text would be unreadable. */
const SCALED_WIDTH_MIN = 820;
const LEFT_MARGIN = 74;
const LINE_HEIGHT = 18;
/** The width that a label of the time axis needs. */
const TICK_WIDTH = 70;
const LANE_HEIGHT = 36;
/** The transit time, in ms, that is drawn for a message whose send or receive time is unknown. */
const ASSUMED_DELAY_MS = 12;

const LABELS: Readonly<Record<TracedMessageKind, (arrow: MessageArrow) => string>> = {
  PreVote: ({ term }) => `pre-vote request for term ${term}`,
  PreVoteReply: ({ detail }) => (detail === 1 ? 'pre-vote granted' : 'pre-vote rejected'),
  RequestVote: ({ term }) => `vote request for term ${term}`,
  RequestVoteReply: ({ detail }) => (detail === 1 ? 'vote granted' : 'vote rejected'),
  TimeoutNow: () => 'leadership transfer (TimeoutNow)',
  Heartbeat: ({ term }) => `heartbeat in term ${term}`,
};

/**
 * Renders an election as an SVG sequence diagram, with one horizontal lane per node.
 *
 * @param pixels The width that is available on the page.
 */
export function renderElectionDiagram(
  diagram: ElectionDiagram,
  ids: readonly number[],
  pixels: number,
): TemplateResult {
  const isNarrow = pixels < SCALED_WIDTH_MIN;
  const width = isNarrow ? Math.max(pixels, 2 * LEFT_MARGIN) : FULL_WIDTH;
  // In a narrow diagram, the length of the gap has a line of its own, below the terms.
  const gapLabelY = isNarrow ? 16 + LINE_HEIGHT : 16;
  const top = gapLabelY + LINE_HEIGHT;
  const { from, to, leadership, previous, arrows } = diagram;
  const x = (at: number): number =>
    round(LEFT_MARGIN + ((at - from) / (to - from)) * (width - LEFT_MARGIN - 8));
  const y = (id: number): number => top + LANE_HEIGHT * (ids.indexOf(id) + 0.5);
  const height = top + LANE_HEIGHT * ids.length + 22;
  const electedX = x(leadership.from);
  const gapStartX = x(Math.max(from, leadership.from - (leadership.gapMs ?? 0)));
  const leaderBar = (id: number, start: number, end: number) =>
    svg`<rect class="leader-bar" x=${start} y=${y(id) - 4} width=${end - start} height="8" rx="4" />`;
  return html`<svg viewBox="0 0 ${width} ${height}" role="img">
    <title>${describeDiagram(diagram)}</title>
    <rect class="gap" x=${gapStartX} y=${top - 6}
      width=${electedX - gapStartX} height=${LANE_HEIGHT * ids.length + 12} />
    ${ids.map((id) => {
      return svg`<text class="name" x="4" y=${y(id) + 4}>node ${id}</text>
        <line class="lane" x1=${LEFT_MARGIN} x2=${width - 8} y1=${y(id)} y2=${y(id)} />`;
    })}
    ${previous && leaderBar(previous.node, x(from), gapStartX)}
    ${leaderBar(leadership.node, electedX, x(to))}
    ${arrows.map((arrow) => renderArrow(arrow, x, y))}
    ${previous && svg`<text x=${isNarrow ? 4 : LEFT_MARGIN} y="16">term ${previous.term}: node ${previous.node}</text>`}
    <text x=${round((gapStartX + electedX) / 2)} y=${gapLabelY} text-anchor="middle">
      ${leadership.gapMs === null ? nothing : formatDuration(leadership.gapMs)}</text>
    <text x=${x(to)} y="16" text-anchor="end">term ${leadership.term}: node ${leadership.node}</text>
    ${tickOffsets(diagram, width).map((ms) => {
      const label = ms === 0 ? '0' : formatDuration(ms);
      return svg`<text class="tick" x=${x(from + ms)} y=${height - 4}
        text-anchor="middle">${label}</text>`;
    })}
  </svg>`;
}

function renderArrow(arrow: MessageArrow, x: (at: number) => number, y: (id: number) => number) {
  const { from, to, kind, sentAt, receivedAt, detail } = arrow;
  const startAt = sentAt ?? (receivedAt ?? 0) - ASSUMED_DELAY_MS;
  const endAt = receivedAt ?? startAt + ASSUMED_DELAY_MS;
  const drawnFraction = receivedAt === null ? 0.45 : 1;
  const [x1, y1] = [x(startAt), y(from)];
  const [x2, y2] = [
    round(x1 + (x(endAt) - x1) * drawnFraction),
    round(y1 + (y(to) - y1) * drawnFraction),
  ];
  const isRejection = kind.endsWith('Reply') && detail === 0;
  const suffix = receivedAt === null ? ' (no record of its arrival)' : '';
  const end = kind === 'Heartbeat' ? nothing : svg`<circle cx=${x2} cy=${y2} r="2.5" />`;
  return svg`<g class="arrow ${kind}${isRejection ? ' rejected' : ''}">
    <title>node ${from} to node ${to}: ${LABELS[kind](arrow)}${suffix}</title>
    <line x1=${x1} y1=${y1} x2=${x2} y2=${y2} />
    ${receivedAt === null ? svg`<path d="M${x2 - 3} ${y2 - 3}l6 6m0-6l-6 6" />` : end}
  </g>`;
}

/** Returns the positions of the time axis ticks, in ms from the start of the diagram. */
function tickOffsets({ from, to }: ElectionDiagram, width: number): readonly number[] {
  const stepsMax = Math.min(12, (width - LEFT_MARGIN) / TICK_WIDTH);
  const step = [50, 100, 200, 500, 1000].find((ms) => (to - from) / ms <= stepsMax) ?? 2000;
  // Drop a tick that is too close to the right edge for its label.
  const count = Math.floor((to - from) / step - 0.2) + 1;
  return Array.from({ length: count }, (_, i) => i * step);
}

function describeDiagram({ leadership, previous }: ElectionDiagram): string {
  const { node, term, gapMs } = leadership;
  const before = previous ? `Node ${previous.node} was the leader in term ${previous.term}. ` : '';
  const gap = gapMs === null ? '' : ` after ${formatDuration(gapMs)} without a leader`;
  return `${before}Node ${node} was elected for term ${term}${gap}.`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
