import { explainTurn } from '../../diagnostics/explain.ts';
import { formatInput, formatOutput, formatState } from '../../diagnostics/format.ts';
import type { RecordingSegment, SegmentEnd } from '../../diagnostics/recorder/read-recording.ts';
import type { ReplayedTurn } from '../../diagnostics/recorder/replay.ts';
import type { Input } from '../../raft/input.ts';
import type { Paint } from '../terminal.ts';

/** More changes of role, or alarms, than this are counted only. */
const LISTED_MAX = 100;

/** The keys of `inputs` in the output of `replay --json`. Scripts parse them, so keep the values when renaming a kind. */
const INPUT_LABELS: Readonly<Record<Exclude<Input['kind'], 'Received'>, string>> = {
  Tick: 'Tick',
  Proposed: 'Proposed',
  ReadIndexRequested: 'Asked',
  LogPersisted: 'Stored',
  EntriesLoaded: 'Loaded',
  Unreachable: 'Unreachable',
  TransferRequested: 'TransferAsked',
  ReconfigureRequested: 'Reconfigured',
  SnapshotCreated: 'Snapshotted',
  SnapshotReceived: 'Fetched',
  SnapshotSendFinished: 'Delivered',
  ExpiryDue: 'Elapsed',
};

/** Something that a reader looks for, and the turn to look at. */
type TurnEvent = { readonly turn: number; readonly ms: number; readonly what: string };

type RunSummary = ReturnType<typeof createRunSummary>;

/** One run of a node, from its start or the oldest segment that is left to its end. */
function createRunSummary({ start, turns, isOlder }: RecordingSegment, firstTurn: number) {
  const { node, cluster, version, now } = start;
  const from = formatTime(toWallTime({ start }, turns[0]?.turn.now ?? now));
  return {
    node,
    cluster,
    version,
    /** An older program recorded it: steps are shown, not proven. */
    older: isOlder,
    from,
    to: from,
    segments: 0,
    bytes: 0,
    first_turn: firstTurn,
    turns: 0,
    /** Turns between the first and the last that are in no file. */
    missing: 0,
    inputs: {} as Record<string, number>,
    roles: [] as TurnEvent[],
    alarms: [] as TurnEvent[],
    end: '',
  };
}

/** What a whole recording is about. Told of each segment, and then of its turns. */
export class RecordingSummary {
  readonly runs: RunSummary[] = [];
  #since: number | null = null;
  #segment: RecordingSegment | null = null;
  #turns = 0;
  #role = '';

  addSegment(segment: RecordingSegment): void {
    const { start, turns, bytes, end } = segment;
    const previous = this.#segment?.start.startedAt === start.startedAt ? this.#segment : null;
    this.#segment = segment;
    if (!previous) {
      this.runs.push(createRunSummary(segment, this.#turns + 1));
      this.#role = '';
    }
    const run = this.#run;
    run.segments += 1;
    run.bytes += bytes;
    run.end = describeEnd(end);
    run.to = formatTime(toWallTime(segment, turns.at(-1)?.turn.now ?? start.now));
    if (previous) {
      run.missing += start.turnsBefore - previous.start.turnsBefore - previous.turns.length;
    }
  }

  get #run(): RunSummary {
    return this.runs.at(-1) as RunSummary;
  }

  addTurn({ segment, turn, number, state, result, hasDigest }: ReplayedTurn): void {
    const at = toWallTime(segment, turn.now);
    this.#since ??= at;
    const ms = Math.round(at - this.#since);
    const run = this.#run;
    run.turns += 1;
    this.#turns = number;
    for (const input of turn.inputs) {
      const kind = input.kind === 'Received' ? input.message.kind : INPUT_LABELS[input.kind];
      run.inputs[kind] = (run.inputs[kind] ?? 0) + 1;
    }
    const role = `${state.role.name} in term ${state.hard.term}`;
    if (role !== this.#role) run.roles.push({ turn: number, ms, what: role });
    this.#role = role;
    const alarms = 'outcome' in result ? result.outcome.protocolErrors : [String(result.thrown)];
    for (const what of alarms) run.alarms.push({ turn: number, ms, what });
    if ('thrown' in result) {
      const subject = segment.isOlder ? 'this program cannot go on' : 'the node ended';
      run.end = `${subject} in turn ${number}: ${result.thrown.name}`;
    } else if (!hasDigest && !segment.isOlder)
      run.end = `the node ended in turn ${number}, which does not end it here`;
  }
}

function describeEnd(end: SegmentEnd): string {
  switch (end.kind) {
    case 'closed':
      return 'the node closed it in order';
    case 'torn':
      return `torn: the last ${end.bytes} bytes are no whole block, as after a power cut`;
    case 'full':
      return 'it goes on in a file that is not here';
    case 'open':
      return 'no end: the process was ended at once (such as by kill -9), or still records';
  }
}

export function formatRun(run: RunSummary, paint: Paint): string {
  const last = run.first_turn + run.turns - 1;
  const seconds = ((Date.parse(run.to) - Date.parse(run.from)) / 1000).toFixed(1);
  const inputs = Object.entries(run.inputs)
    .sort(([, a], [, b]) => b - a)
    .map(([kind, count]) => `  ${String(count).padStart(9)} ${kind}`);
  return [
    paint(
      'bold',
      `node ${run.node} of cluster ${JSON.stringify(run.cluster)}, raftmq ${run.version}`,
    ),
    `  ${run.from} to ${run.to} (${seconds} s), ${run.segments} files, ${run.bytes} bytes`,
    `  turns ${run.first_turn} to ${last}, ${run.older ? OLDER_VERSION_NOTE : 'every one as recorded'}${run.missing > 0 ? `; ${run.missing} are missing between them` : ''}`,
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

/** A turn in words, true after the replay has gone on. `since` is when the recording began. */
export function summarizeTurn(moment: ReplayedTurn, since: number) {
  const { number, segment, turn, before, state, result, isVerified } = moment;
  const at = toWallTime(segment, turn.now);
  const crash = 'thrown' in result ? `the node ended in this turn: ${result.thrown}` : null;
  return {
    turn: number,
    ms: elapsed(at, since),
    time: formatTime(at),
    in: turn.inputs.map(formatInput),
    out: 'outcome' in result ? formatOutput(result.outcome) : [],
    state: formatState(state),
    why: 'outcome' in result ? explainTurn(before, turn, result.outcome) : [crash ?? ''],
    /** False if the node ended before it could say what came of the turn, or ran an older program. */
    proven: isVerified,
    older: segment.isOlder,
  };
}

type TurnSummary = ReturnType<typeof summarizeTurn>;

export function elapsed(at: number, since: number): number {
  return Math.round((at - since) * 1000) / 1000;
}

/** When it was, in ms since the epoch, at `now` of the node's own clock. */
export function toWallTime({ start }: Pick<RecordingSegment, 'start'>, now: number): number {
  return start.wall + (now - start.now);
}

/** `2026-03-04T14:03:07.512Z`, as in a JSON log; what cannot be a time is shown as it is. */
function formatTime(wall: number): string {
  const time = new Date(wall);
  return Number.isNaN(time.getTime()) ? `${wall} ms` : time.toISOString();
}

export function formatTurn(summary: TurnSummary, paint: Paint): string {
  const rows: readonly (readonly [string, readonly string[]])[] = [
    ['in', summary.in],
    ['out', summary.out.length === 0 ? ['nothing'] : summary.out],
    ['state', [summary.state]],
    ['why', summary.why.length === 0 ? ['nothing changed'] : summary.why],
    ['proof', [describeVerification(summary)]],
  ];
  const head = paint('bold', `turn ${summary.turn}`);
  const lines = rows.flatMap(([name, sentences]) =>
    sentences.map(
      (sentence, i) => `  ${paint('dim', (i === 0 ? name : '').padEnd(5))}  ${sentence}`,
    ),
  );
  return [`${head}  ${summary.time}  +${summary.ms} ms`, ...lines].join('\n');
}

function describeVerification({ proven, older }: TurnSummary): string {
  if (older) return OLDER_VERSION_NOTE;
  return proven
    ? 'as recorded'
    : 'not verified: the turn has no digest, or several of its messages were reworded';
}

const OLDER_VERSION_NOTE = 'recorded by an older program: steps are shown, not proven';

export function formatTurnLines(summary: TurnSummary): readonly string[] {
  const head = `${summary.turn} +${summary.ms} ms`;
  return [
    ...summary.in.map((line) => `${head} < ${line}`),
    ...summary.out.map((line) => `${head} > ${line}`),
    `${head} = ${summary.state}`,
    ...summary.why.map((line) => `${head} ? ${line}`),
  ];
}
