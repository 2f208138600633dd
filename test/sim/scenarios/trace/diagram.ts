import type { Millis, NodeId } from '../../../../lib/raft/types.ts';
import {
  type Diagram,
  type DiagramMessage,
  formatDiagramMessage,
  formatRoleChange,
  type RoleChange,
} from './recording.ts';

/** The width of the time column and of each node's lane, in characters. */
const TIME_WIDTH = 10;
const LANE_WIDTH = 9;
const LANE_CENTER = 4;

/** For each role, the character that draws its lane and the letter that marks a change to it. */
const ROLE_SYMBOLS: Readonly<Record<RoleChange['role'], readonly [lane: string, letter: string]>> =
  {
    leader: ['┃', 'L'],
    follower: ['│', 'F'],
    precandidate: ['┊', 'p'],
    candidate: ['┇', 'c'],
    down: [' ', 'X'],
  };

const LEGEND =
  'L leader, F follower, c candidate, p pre-candidate, X down, ● commit, ! fault or exit, ✗ lost';

/** One output line: a function that draws over the lanes, and the text next to them. */
type DiagramRow = {
  readonly at: Millis;
  readonly text: string;
  readonly render: (cells: string[]) => void;
  readonly change?: RoleChange;
};

/**
 * Renders a space-time diagram as text. Time runs downwards and each node has a lane. A message is
 * shown at its arrival time, or at its send time if it was lost.
 */
export function renderDiagram({ from, to, nodes, marks, messages, roleChanges }: Diagram): string {
  const laneColumn = (id: NodeId): number => nodes.indexOf(id) * LANE_WIDTH + LANE_CENTER;
  const drawSymbol = (id: NodeId, text: string) => (cells: string[]) => {
    cells.splice(laneColumn(id), text.length, ...text);
  };
  // The sort is stable, so this order puts causes before effects that have the same time.
  const rows: readonly DiagramRow[] = [
    ...marks.map(({ at, id, kind, text }) => {
      return { at, text, render: drawSymbol(id, kind === 'note' ? '!' : '●') };
    }),
    ...messages.map((message) => {
      const render = (cells: string[]): void =>
        renderArrow(cells, message, laneColumn(message.from), laneColumn(message.to));
      return { at: message.at ?? message.sentAt ?? 0, text: formatDiagramMessage(message), render };
    }),
    ...roleChanges.map((change) => {
      const { at, id, role, term } = change;
      const letter = `${ROLE_SYMBOLS[role][1]}${role === 'down' ? '' : term}`;
      return { at, text: formatRoleChange(change), render: drawSymbol(id, letter), change };
    }),
  ]
    .filter(({ at }) => at >= from && at <= to)
    .sort((a, b) => a.at - b.at);
  const lanes = Array.from({ length: nodes.length * LANE_WIDTH }, () => ' ');
  const lines = rows.map(({ at, text, render, change }) => {
    if (change) lanes[laneColumn(change.id)] = ROLE_SYMBOLS[change.role][0];
    const cells = [...lanes];
    render(cells);
    return `${at.toFixed(2).padStart(TIME_WIDTH)} ${cells.join('')} ${text}`;
  });
  const names = nodes.map((id) => `n${id}`.padStart(LANE_CENTER + 2).padEnd(LANE_WIDTH));
  return [LEGEND, `${' '.repeat(TIME_WIDTH)} ${names.join('')}`, ...lines]
    .map((line) => line.trimEnd())
    .join('\n');
}

/** Draws an arrow between two lanes. The arrow of a lost message ends halfway. */
function renderArrow(
  cells: string[],
  { at, sentAt, isInFlight }: DiagramMessage,
  start: number,
  end: number,
): void {
  const step = Math.sign(end - start);
  const last = at === null ? Math.round((start + end) / 2) : end;
  const isIntact = at !== null && sentAt !== null;
  for (let column = start + step; column !== last; column += step) {
    if ((column - start) % LANE_WIDTH === 0 && cells[column] !== ' ') cells[column] = '┼';
    else cells[column] = isIntact ? '─' : '╌';
  }
  if (at !== null) cells[end] = step > 0 ? '►' : '◄';
  else cells[last] = isInFlight ? '…' : '✗';
}
