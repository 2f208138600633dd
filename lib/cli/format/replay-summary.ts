import { explainTurn } from '../../diagnostics/explain.ts';
import { formatInput, formatOutput, formatState } from '../../diagnostics/format.ts';
import type { RecordingSegment, SegmentEnd } from '../../diagnostics/recorder/read-recording.ts';
import type { ReplayedTurn } from '../../diagnostics/recorder/replay.ts';
import type { Input } from '../../raft/input.ts';
import { plural } from '../../util/plural.ts';
import { formatSeconds } from '../../util/seconds.ts';
import type { Paint } from '../terminal.ts';

/** The maximum number of role changes or alarms to list. The rest are only counted. */
const LISTED_MAX = 100;

/** The keys of `inputs` in the output of `replay --json`. Scripts parse them, so keep the values when renaming a kind. */
const INPUT_LABELS: Readonly<Record<Exclude<Input['kind'], 'Received'>, string>> = {
  Tick: 'Tick',
  Proposed: 'Proposed',
  ReadIndexRequested: 'Asked',
  LogPersisted: 'Stored',
  EntriesLoaded: 'Loaded',
  Unreachable: 'Unreachable',
  LinkChanged: 'LinkChanged',
  PingChanged: 'PingChanged',
  PeerSteppedDown: 'PeerSteppedDown',
  RoomChanged: 'RoomChanged',
  ReadyIndexChanged: 'ReadyIndexChanged',
  TransferRequested: 'TransferAsked',
  ReconfigureRequested: 'Reconfigured',
  SnapshotCreated: 'Snapshotted',
  SnapshotReceived: 'Fetched',
  SnapshotSendFinished: 'Delivered',
  ExpiryDue: 'Elapsed',
};

/** A role change or an alarm (a protocol error or a crash), and the turn in which it occurred. */
type TurnEvent = { readonly turn: number; readonly ms: number; readonly what: string };

type RunSummary = ReturnType<typeof createRunSummary>;

/** Creates the summary of one process lifetime, beginning with its oldest retained segment. */
function createRunSummary({ start, turns }: RecordingSegment, firstTurn: number) {
  const { node, cluster, version, now } = start;
  const from = formatTime(toWallTime({ start }, turns[0]?.turn.now ?? now));
  return {
    node,
    cluster,
    version,
    from,
    to: from,
    segments: 0,
    bytes: 0,
    first_turn: firstTurn,
    turns: 0,
    /** The number of turns between this run's segments that were not recorded. */
    missing: 0,
    inputs: {} as Record<string, number>,
    roles: [] as TurnEvent[],
    alarms: [] as TurnEvent[],
    end: '',
  };
}

/**
 * Summarizes a recording. Call `addSegment` for each segment, and then `addTurn` for each of its
 * turns.
 */
export class RecordingSummary {
  readonly runs: RunSummary[] = [];
  #startTime: number | null = null;
  #lastSegment: RecordingSegment | null = null;
  #lastTurnNumber = 0;
  #lastRole = '';

  addSegment(segment: RecordingSegment): void {
    const { start, turns, bytes, end } = segment;
    const previous =
      this.#lastSegment?.start.startedAt === start.startedAt ? this.#lastSegment : null;
    this.#lastSegment = segment;
    if (!previous) {
      this.runs.push(createRunSummary(segment, this.#lastTurnNumber + 1));
      this.#lastRole = '';
    }
    const run = this.runs.at(-1) as RunSummary;
    run.segments += 1;
    run.bytes += bytes;
    run.end = describeEnd(end);
    run.to = formatTime(toWallTime(segment, turns.at(-1)?.turn.now ?? start.now));
    if (previous) {
      run.missing += start.turnsBefore - previous.start.turnsBefore - previous.turns.length;
    }
  }

  addTurn({ segment, turn, number, state, result, isVerified }: ReplayedTurn): void {
    const at = toWallTime(segment, turn.now);
    this.#startTime ??= at;
    const ms = Math.round(at - this.#startTime);
    const run = this.runs.at(-1) as RunSummary;
    run.turns += 1;
    this.#lastTurnNumber = number;
    for (const input of turn.inputs) {
      const kind = input.kind === 'Received' ? input.message.kind : INPUT_LABELS[input.kind];
      run.inputs[kind] = (run.inputs[kind] ?? 0) + 1;
    }
    const role = `${state.role.name} in term ${state.hard.term}`;
    if (role !== this.#lastRole) run.roles.push({ turn: number, ms, what: role });
    this.#lastRole = role;
    const alarms = 'outcome' in result ? result.outcome.protocolErrors : [String(result.thrown)];
    for (const what of alarms) run.alarms.push({ turn: number, ms, what });
    if ('thrown' in result) {
      run.end = `the node crashed in turn ${number}: ${result.thrown.name}`;
    } else if (!isVerified)
      run.end = `the node exited in turn ${number}, but the replay of that turn succeeds`;
  }
}

function describeEnd(end: SegmentEnd): string {
  switch (end.kind) {
    case 'closed':
      // Scripts compare this value in `replay --json`, and match the prefixes `torn:` and `no end:`.
      return 'the node closed it in order';
    case 'torn':
      return `torn: the last ${end.bytes === 1 ? 'byte is' : `${end.bytes} bytes are`} an incomplete block, as after a power failure`;
    case 'full':
      return 'the recording continues in a file that is missing';
    case 'open':
      return 'no end: the process was killed (for example by kill -9) or is still recording';
  }
}

export function formatRun(run: RunSummary, paint: Paint): string {
  const last = run.first_turn + run.turns - 1;
  const duration = formatSeconds(Date.parse(run.to) - Date.parse(run.from));
  const inputs = Object.entries(run.inputs)
    .sort(([, a], [, b]) => b - a)
    .map(([kind, count]) => `  ${String(count).padStart(9)} ${kind}`);
  return [
    paint(
      'bold',
      `node ${run.node} of cluster ${JSON.stringify(run.cluster)}, raftmq ${run.version}`,
    ),
    `  ${run.from} to ${run.to} (${duration}), ${plural(run.segments, 'file')}, ${plural(run.bytes, 'byte')}`,
    `  turns ${run.first_turn} to ${last}, all match the recording${run.missing > 0 ? `; ${plural(run.missing, 'turn')} in between ${run.missing === 1 ? 'was' : 'were'} not recorded` : ''}`,
    `  end: ${run.end}`,
    paint('bold', 'inputs'),
    ...inputs,
    paint('bold', 'roles'),
    ...formatEvents(run.roles),
    paint('bold', 'alarms'),
    ...(run.alarms.length === 0 ? ['  none'] : formatEvents(run.alarms)),
  ].join('\n');
}

function formatEvents(events: readonly TurnEvent[]): readonly string[] {
  const lines = events
    .slice(0, LISTED_MAX)
    .map(({ turn, ms, what }) => `  turn ${String(turn).padEnd(8)} +${ms} ms  ${what}`);
  const more = events.length - lines.length;
  return more > 0 ? [...lines, `  and ${more} more`] : lines;
}

/**
 * Describes a turn as text, which stays valid after the replay advances and mutates the state.
 *
 * @param startTime the wall-clock time at which the recording started.
 */
export function summarizeTurn(replayed: ReplayedTurn, startTime: number) {
  const { number, segment, turn, before, state, result, isVerified } = replayed;
  const at = toWallTime(segment, turn.now);
  return {
    turn: number,
    ms: elapsed(at, startTime),
    time: formatTime(at),
    in: turn.inputs.map(formatInput),
    out: 'outcome' in result ? formatOutput(result.outcome) : [],
    state: formatState(state),
    why:
      'outcome' in result
        ? explainTurn(before, turn, result.outcome)
        : [`the node crashed in this turn: ${result.thrown}`],
    /** False if the node exited before it recorded the turn's digest. */
    proven: isVerified,
  };
}

type TurnSummary = ReturnType<typeof summarizeTurn>;

/** Returns the milliseconds from `startTime` to `at`, rounded to microseconds. */
export function elapsed(at: number, startTime: number): number {
  return Math.round((at - startTime) * 1000) / 1000;
}

/** Converts a reading of the node's monotonic clock to milliseconds since the epoch. */
export function toWallTime({ start }: Pick<RecordingSegment, 'start'>, now: number): number {
  return start.wall + (now - start.now);
}

/**
 * Formats a time as in the JSON log, `2026-03-04T14:03:07.512Z`. An out-of-range time is printed as
 * a number.
 */
function formatTime(wall: number): string {
  return new Date(wall).toJSON() ?? `${wall} ms`;
}

export function formatTurn(summary: TurnSummary, paint: Paint): string {
  const rows: readonly (readonly [string, readonly string[]])[] = [
    ['in', summary.in],
    ['out', summary.out.length === 0 ? ['nothing'] : summary.out],
    ['state', [summary.state]],
    ['why', summary.why.length === 0 ? ['nothing changed'] : summary.why],
    ['check', [summary.proven ? 'matches the recording' : 'not verified: the turn has no digest']],
  ];
  const head = paint('bold', `turn ${summary.turn}`);
  const lines = rows.flatMap(([name, sentences]) =>
    sentences.map(
      (sentence, i) => `  ${paint('dim', (i === 0 ? name : '').padEnd(5))}  ${sentence}`,
    ),
  );
  return [`${head}  ${summary.time}  +${summary.ms} ms`, ...lines].join('\n');
}

export function formatTurnLines(summary: TurnSummary): readonly string[] {
  const head = `${summary.turn} +${summary.ms} ms`;
  return [
    ...summary.in.map((line) => `${head} < ${line}`),
    ...summary.out.map((line) => `${head} > ${line}`),
    `${head} = ${summary.state}`,
    ...summary.why.map((line) => `${head} ? ${line}`),
  ];
}
