import type { Millis, NodeId } from '../../raft/types.ts';
import { type Flight, type Scene, type Stand, tellFlight, tellStand } from './recording.ts';

const LINES_MAX = 400;
/** Columns of the time, and of each server. */
const TIME_WIDTH = 10;
const LANE_WIDTH = 9;
const MIDDLE = 4;

/** How a server is drawn while nothing happens to it, and its letter where its role is told. */
const LOOKS: Readonly<Record<Stand['role'], readonly [lane: string, letter: string]>> = {
  leader: ['┃', 'L'],
  follower: ['│', 'F'],
  precandidate: ['┊', 'p'],
  candidate: ['┇', 'c'],
  down: [' ', 'X'],
};

const LEGEND =
  'L leads, F follows, c candidate, p precandidate, X down, ● commits, ! fault or end, ✗ never arrives';

/** A line to be: what is drawn over the lanes, and what is said beside them. */
type Row = {
  readonly at: Millis;
  readonly text: string;
  readonly draw: (cells: string[]) => void;
  readonly stand?: Stand;
};

/** Time goes down, every server has a lane, mail is drawn where it arrives; if it is lost, where it was sent. */
export function drawDiagram({ from, to, servers, marks, flights, stands }: Scene): string {
  const laneOf = (id: NodeId): number => servers.indexOf(id) * LANE_WIDTH + MIDDLE;
  const sign = (id: NodeId, text: string) => (cells: string[]) => {
    cells.splice(laneOf(id), text.length, ...text);
  };
  // at the same moment causes come before what follows from them
  const rows: readonly Row[] = [
    ...marks.map(({ at, id, kind, text }) => {
      return { at, text, draw: sign(id, kind === 'note' ? '!' : '●') };
    }),
    ...flights.map((flight) => {
      const draw = (cells: string[]): void =>
        drawFlight(cells, flight, laneOf(flight.from), laneOf(flight.to));
      return { at: flight.at ?? flight.sentAt ?? 0, text: tellFlight(flight), draw };
    }),
    ...stands.map((stand) => {
      const { at, id, role, term } = stand;
      const letter = `${LOOKS[role][1]}${role === 'down' ? '' : term}`;
      return { at, text: tellStand(stand), draw: sign(id, letter), stand };
    }),
  ]
    .filter(({ at }) => at >= from && at <= to)
    .sort((a, b) => a.at - b.at);
  const lanes = Array.from({ length: servers.length * LANE_WIDTH }, () => ' ');
  const lines = rows.map(({ at, text, draw, stand }) => {
    if (stand) lanes[laneOf(stand.id)] = LOOKS[stand.role][0];
    const cells = [...lanes];
    draw(cells);
    return `${at.toFixed(2).padStart(TIME_WIDTH)} ${cells.join('')} ${text}`;
  });
  const left = Math.max(0, rows.length - LINES_MAX);
  const names = servers.map((id) => `n${id}`.padStart(MIDDLE + 2).padEnd(LANE_WIDTH));
  return [
    LEGEND,
    ...(left > 0 ? [`${left} lines before are left out`] : []),
    `${' '.repeat(TIME_WIDTH)} ${names.join('')}`,
    ...lines.slice(left),
  ]
    .map((line) => line.trimEnd())
    .join('\n');
}

/** Draws an arrow from lane to lane; one that is lost ends on its way. */
function drawFlight(
  cells: string[],
  { at, sentAt, isUnderWay }: Flight,
  start: number,
  end: number,
): void {
  const step = Math.sign(end - start);
  const last = at === null ? Math.round((start + end) / 2) : end;
  const isWhole = at !== null && sentAt !== null;
  for (let column = start + step; column !== last; column += step) {
    if ((column - start) % LANE_WIDTH === 0 && cells[column] !== ' ') cells[column] = '┼';
    else cells[column] = isWhole ? '─' : '╌';
  }
  if (at !== null) cells[end] = step > 0 ? '►' : '◄';
  else cells[last] = isUnderWay ? '…' : '✗';
}
