import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import {
  type Diagram,
  type DiagramMessage,
  type DiagramMessageKind,
  formatDiagramMessage,
  formatRoleChange,
} from './recording.ts';

/** The side margin, the top margin, the distance between lanes, and half the height of a lane. */
const SIDE_MARGIN = 64;
const TOP_MARGIN = 120;
const LANE_GAP = 120;
const HALF_LANE_HEIGHT = 7;
/** The width of the time axis grows with the number of messages, within these limits. */
const WIDTH_MIN = 1320;
const WIDTH_MAX = 5000;
const WIDTH_PER_MESSAGE = 2.5;
const TICKS = 12;
/** Fault labels cycle through this many rows, so that they overlap less. */
const LABEL_ROWS = 4;

/** The colors are readable on both light and dark backgrounds. */
const STYLE = `
text { font: 11px ui-sans-serif, system-ui, Helvetica, Arial, sans-serif; fill: #0f172a }
.paper { fill: #ffffff }
.title { font-size: 15px; font-weight: 600 }
.grid { stroke: #94a3b8; stroke-opacity: 0.3 }
.fault { fill: #ef4444 }
.note, .cross { stroke: #ef4444; stroke-width: 1.5; fill: none }
.commit { stroke: #0f172a; stroke-width: 1.6 }
.role { fill: #94a3b8 }
.role.leader { fill: #16a34a }
.role.precandidate { fill: #fcd34d }
.role.candidate { fill: #f97316 }
.role.down { fill: none; stroke: #94a3b8; stroke-dasharray: 2 4 }
.message { stroke: #a16207; stroke-width: 1.1 }
.message.lost { stroke-dasharray: 4 3 }
.message.votes { stroke: #c026d3 }
.message.append { stroke: #3b82f6 }
.message.snapshot { stroke: #8b5cf6 }
.message.heartbeats { stroke: #94a3b8; stroke-width: 0.7 }
.message.damaged { stroke: #ef4444 }
@media (prefers-color-scheme: dark) {
.paper { fill: #0b1220 } text { fill: #e2e8f0 } .commit { stroke: #e2e8f0 } .fault { fill: #f87171 }
}`;

const LEGEND =
  'Roles: green leader, orange candidate, dotted down. Messages: pink votes, blue appends, ' +
  'violet snapshots, grey heartbeats, brown forwarded requests and handshakes, × lost. ' +
  'Ticks in a lane are commits.';

/** Maps time to the x axis, and each node to a horizontal lane. */
type Layout = { readonly x: (at: Millis) => number; readonly y: (id: NodeId) => number };

/**
 * Renders a space-time diagram as a self-contained SVG.
 *
 * @param violation a message to show in red.
 */
export function renderSvg(diagram: Diagram, title: string, violation: string | null): string {
  const { from, to, nodes, messages, marks } = diagram;
  const axisWidth = Math.min(WIDTH_MAX, Math.max(WIDTH_MIN, messages.length * WIDTH_PER_MESSAGE));
  const layout: Layout = {
    x: (at) => SIDE_MARGIN + ((at - from) * axisWidth) / Math.max(to - from, 0.001),
    y: (id) => TOP_MARGIN + LANE_GAP * nodes.indexOf(id),
  };
  const width = axisWidth + 2 * SIDE_MARGIN;
  const height = TOP_MARGIN + LANE_GAP * nodes.length;
  const ticks = Array.from({ length: TICKS + 1 }, (_, i) => from + ((to - from) * i) / TICKS);
  const parts = [
    `<style>${STYLE}</style>`,
    `<rect class="paper" width="${width}" height="${height}"/>`,
    label(SIDE_MARGIN, 26, 'title', title),
    label(SIDE_MARGIN, 44, 'fault', violation?.split('\n')[0] ?? ''),
    label(SIDE_MARGIN, 62, '', LEGEND),
    ...ticks.flatMap((at) => [
      line('grid', [layout.x(at), 76], [layout.x(at), height - 40], ''),
      label(layout.x(at) - 20, height - 24, '', `${at.toFixed(0)} ms`),
    ]),
    ...messages.map((message) => renderMessage(diagram, layout, message)),
    ...nodes.flatMap((id) => renderLane(diagram, layout, id)),
    ...marks.flatMap(({ at, id, kind, text }, i) => {
      const [x, y] = [layout.x(at), layout.y(id)];
      if (kind === 'commit')
        return line('commit', [x, y - HALF_LANE_HEIGHT + 2], [x, y + HALF_LANE_HEIGHT - 2], text);
      const top = y - 20 - 12 * (i % LABEL_ROWS);
      return [
        line('note', [x, top], [x, y + HALF_LANE_HEIGHT], text),
        label(x + 3, top, 'fault', text),
      ];
    }),
  ];
  const size = `viewBox="0 0 ${width} ${height}" width="${width}" height="${height}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size}>\n${parts.join('\n')}\n</svg>\n`;
}

/** Renders a node's lane, with one segment for each role. */
function renderLane(diagram: Diagram, { x, y }: Layout, id: NodeId): readonly string[] {
  const changes = diagram.roleChanges.filter((change) => change.id === id);
  const segments = changes.map((change, i) => {
    const start = x(change.at);
    const length = Math.max(1, x(changes[i + 1]?.at ?? diagram.to) - start);
    const position = `x="${round(start)}" y="${y(id) - HALF_LANE_HEIGHT}" width="${round(length)}"`;
    const tooltip = `<title>${escapeXml(formatRoleChange(change))}</title>`;
    return `<rect class="role ${change.role}" ${position} height="${2 * HALF_LANE_HEIGHT}">${tooltip}</rect>`;
  });
  const leaderships = changes.filter(({ role }) => role === 'leader');
  return [
    label(SIDE_MARGIN - 56, y(id) + 4, 'title', `n${id}`),
    ...segments,
    ...leaderships.map(({ at, term }) =>
      label(x(at), y(id) + HALF_LANE_HEIGHT + 12, '', `term ${term}`),
    ),
  ];
}

/** Renders a message as a line from sender to receiver. A lost message ends halfway. */
function renderMessage(
  { delayMs, from }: Diagram,
  { x, y }: Layout,
  message: DiagramMessage,
): string {
  const { sentAt, at, isInFlight, description } = message;
  const until = at ?? (sentAt ?? from) + delayMs;
  const side = Math.sign(y(message.to) - y(message.from)) * HALF_LANE_HEIGHT;
  const start = [x(sentAt ?? until - delayMs), y(message.from) + side] as const;
  const end = [x(until), y(message.to) - side] as const;
  const classes = `message ${classifyMessage(description.kind)}`;
  if (at !== null) return line(classes, start, end, formatDiagramMessage(message));
  const [cx, cy] = [(start[0] + end[0]) / 2, (start[1] + end[1]) / 2];
  const svg = line(`${classes} lost`, start, [cx, cy], formatDiagramMessage(message));
  if (isInFlight) return svg;
  return `${svg}<path class="cross" d="M${round(cx - 3)} ${round(cy - 3)}l6 6m0 -6l-6 6"/>`;
}

function classifyMessage(kind: DiagramMessageKind): string {
  if (/Vote|TimeoutNow/.test(kind)) return 'votes';
  if (kind.startsWith('Append')) return 'append';
  if (kind.startsWith('Install')) return 'snapshot';
  if (kind.startsWith('Heartbeat')) return 'heartbeats';
  return kind === 'Unreadable' ? 'damaged' : 'forwarded';
}

type Point = readonly [x: number, y: number];

function line(classes: string, [x1, y1]: Point, [x2, y2]: Point, tooltip: string): string {
  const position = `x1="${round(x1)}" y1="${round(y1)}" x2="${round(x2)}" y2="${round(y2)}"`;
  return `<line class="${classes}" ${position}><title>${escapeXml(tooltip)}</title></line>`;
}

function label(x: number, y: number, kind: string, text: string): string {
  return `<text class="${kind}" x="${round(x)}" y="${round(y)}">${escapeXml(text)}</text>`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}

function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}
