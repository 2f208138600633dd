import { existsSync } from 'node:fs';
import { RecordingError, readRecording } from '../../diagnostics/recorder/read-recording.ts';
import { type ReplayedTurn, replay } from '../../diagnostics/recorder/replay.ts';
import type { Progress } from '../../tools/progress.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import { plural } from '../../util/plural.ts';
import {
  elapsed,
  formatRun,
  formatTurn,
  formatTurnLines,
  RecordingSummary,
  summarizeTurn,
  toWallTime,
} from '../format/replay-summary.ts';
import { withProgress } from '../progress.ts';
import type { REPLAY } from '../syntax/files.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { BufferedOutput, paintFor, warn } from '../terminal.ts';

type Args = ParsedArgs<typeof REPLAY>;

/** Prints the requested part of a recording and returns the exit code. */
type Query = (context: QueryContext) => Promise<number>;
/** The recording to query, and how to print the result. */
type QueryContext = {
  readonly path: string;
  readonly json: boolean;
  readonly out: BufferedOutput;
  readonly progress: Progress;
};

/**
 * `raftmq replay`: replays a flight recording and prints a summary or the selected turns.
 *
 * A turn is one step of the Raft core: a batch of inputs and the output that it produces.
 *
 * @returns 1 if the recording cannot be read, the replay diverges, or no turn matches.
 */
export async function run({ positionals: [path = ''], options }: Args): Promise<number> {
  const query = parseQuery(options);
  if (!existsSync(path)) throwConfigError(`${path}: no such file or directory`);
  const json = options.json === true;
  const out = new BufferedOutput();
  try {
    return await withProgress((progress) => query({ path, json, out, progress }));
  } catch (reason) {
    if (!(reason instanceof RecordingError)) throw reason;
    return fail(reason.message);
  } finally {
    await out.flush();
  }
}

async function printSummary({ path, json, out, progress }: QueryContext): Promise<number> {
  const paint = paintFor(process.stdout);
  const summary = new RecordingSummary();
  progress.start('replaying', 0, 'turns');
  const segments = Iterator.from(readRecording(path, report)).map((segment) => {
    summary.addSegment(segment);
    return segment;
  });
  for (const replayed of replay(segments)) {
    summary.addTurn(replayed);
    progress.advance(1);
  }
  if (summary.runs.length === 0) return fail(`${path} has nothing that this release can replay`);
  for (const run of summary.runs)
    await out.line(json ? JSON.stringify(run) : formatRun(run, paint));
  return 0;
}

async function printTurn(context: QueryContext, turn: number): Promise<number> {
  const { path, json, out } = context;
  let lastTurn = 0;
  for (const { replayed, startTime } of replayWithStartTime(context)) {
    lastTurn = replayed.number;
    if (lastTurn !== turn) continue;
    const summary = summarizeTurn(replayed, startTime);
    await out.line(json ? JSON.stringify(summary) : formatTurn(summary, paintFor(process.stdout)));
    return 0;
  }
  return fail(`turn ${turn} not found: ${path} has ${plural(lastTurn, 'turn')}`);
}

/** Returns the last turn at or before the given time, or the first turn if all are later. */
function findTurnAt(path: string, ms: number, isWallTime: boolean): number {
  let startTime: number | null = null;
  let turn = 0;
  for (const segment of readRecording(path)) {
    for (const { turn: recorded } of segment.turns) {
      const wallTime = toWallTime(segment, recorded.now);
      startTime ??= wallTime;
      if (turn > 0 && (isWallTime ? wallTime : elapsed(wallTime, startTime)) > ms) return turn;
      turn += 1;
    }
  }
  return turn;
}

async function printTurns(context: QueryContext, from: number, to: number, text: string) {
  const { path, json, out } = context;
  let printed = 0;
  for (const { replayed, startTime } of replayWithStartTime(context)) {
    if (replayed.number > to) break;
    if (replayed.number < from) continue;
    const summary = summarizeTurn(replayed, startTime);
    const lines = formatTurnLines(summary).filter((line) => line.includes(text));
    if (lines.length === 0) continue;
    printed += 1;
    await out.line(json ? JSON.stringify(summary) : lines.join('\n'));
  }
  if (printed > 0) return 0;
  return fail(
    text === ''
      ? `${path} has no turns in this range`
      : `no turn in ${path} contains ${JSON.stringify(text)}`,
  );
}

function* replayWithStartTime({
  path,
  progress,
}: QueryContext): Generator<{ replayed: ReplayedTurn; startTime: number }> {
  let startTime: number | null = null;
  progress.start('replaying', 0, 'turns');
  for (const replayed of replay(readRecording(path, report))) {
    progress.advance(1);
    startTime ??= toWallTime(replayed.segment, replayed.turn.now);
    yield { replayed, startTime };
  }
}

function report(problem: string): void {
  warn(`raftmq: ${problem}`);
}

function fail(problem: string): number {
  report(problem);
  return 1;
}

function parseQuery({ at, turn, from, to, find }: Args['options']): Query {
  if (turn !== undefined) return (context) => printTurn(context, turn);
  if ((from ?? to ?? find) !== undefined) {
    return (context) => printTurns(context, from ?? 1, to ?? Infinity, find ?? '');
  }
  if (at === undefined) return printSummary;
  const isWallTime = !/^\d+(\.\d+)?$/.test(at);
  const ms = isWallTime ? Date.parse(at) : Number(at);
  if (!Number.isNaN(ms))
    return (context) => printTurn(context, findTurnAt(context.path, ms, isWallTime));
  const allowed =
    'milliseconds since the start of the recording, or a time such as 2026-03-04T14:03:07.512Z';
  return throwConfigError(`--at ${at}: expected ${allowed}`);
}
