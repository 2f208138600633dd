import { existsSync } from 'node:fs';
import {
  RecordingError,
  type RecordingSegment,
  readRecording,
} from '../../diagnostics/recorder/read-recording.ts';
import { type ReplayedTurn, replay } from '../../diagnostics/recorder/replay.ts';
import { readAll, refuse } from '../../util/config-errors.ts';
import type { Arguments } from '../arguments.ts';
import {
  elapsed,
  Summary,
  showMoment,
  showRun,
  storyOf,
  tellMoment,
  wallOf,
} from '../format/replay-summary.ts';
import { onlyOf } from '../node-paths.ts';
import { REPLAY, type Values, valuesOf } from '../options.ts';
import { Output, paintFor, warn } from '../terminal.ts';

/** What is asked of a recording. @returns the exit code. */
type Question = (asked: Asked) => Promise<number>;
/** Which recording it is, and where the answer goes. */
type Asked = { readonly path: string; readonly json: boolean; readonly out: Output };

/** @returns 1 if it cannot be replayed, differs from what was recorded, or has no such turn. */
export async function run(given: Arguments): Promise<number> {
  const { path, question, json } = readQuestion(given);
  const out = new Output();
  try {
    return await question({ path, json, out });
  } catch (reason) {
    if (!(reason instanceof RecordingError)) throw reason;
    return fail(reason.message);
  } finally {
    await out.flush();
  }
}

async function summarise({ path, json, out }: Asked): Promise<number> {
  const paint = paintFor(process.stdout);
  const summary = new Summary();
  for (const moment of replay(shownTo(summary, readRecording(path)))) summary.add(moment);
  if (summary.runs.length === 0) return fail(`${path} is empty`);
  for (const run of summary.runs) await out.line(json ? JSON.stringify(run) : showRun(run, paint));
  return 0;
}

function* shownTo(
  summary: Summary,
  segments: Iterable<RecordingSegment>,
): Generator<RecordingSegment> {
  for (const segment of segments) {
    summary.begin(segment);
    yield segment;
  }
}

async function showTurn({ path, json, out }: Asked, turn: number): Promise<number> {
  let last = 0;
  for (const { moment, since } of timed(path)) {
    last = moment.number;
    if (last !== turn) continue;
    const told = tellMoment(moment, since);
    await out.line(json ? JSON.stringify(told) : showMoment(told, paintFor(process.stdout)));
    return 0;
  }
  return fail(`${path} has ${last} turns, and no turn ${turn}`);
}

/** The last turn at or before a moment; the first if all are later. */
function turnAt(path: string, ms: number, isTime: boolean): number {
  let since: number | null = null;
  let turn = 0;
  for (const segment of readRecording(path)) {
    for (const { turn: recorded } of segment.turns) {
      const at = wallOf(segment, recorded.now);
      since ??= at;
      if (turn > 0 && (isTime ? at : elapsed(at, since)) > ms) return turn;
      turn += 1;
    }
  }
  return turn;
}

async function tellAll({ path, json, out }: Asked, from: number, to: number, text: string) {
  let shown = 0;
  for (const { moment, since } of timed(path)) {
    if (moment.number > to) break;
    if (moment.number < from) continue;
    const told = tellMoment(moment, since);
    const lines = storyOf(told).filter((line) => line.includes(text));
    if (lines.length === 0) continue;
    shown += 1;
    await out.line(json ? JSON.stringify(told) : lines.join('\n'));
  }
  if (shown > 0) return 0;
  return fail(
    text === '' ? `${path} has no such turns` : `nothing in ${path} says ${JSON.stringify(text)}`,
  );
}

function* timed(path: string): Generator<{ moment: ReplayedTurn; since: number }> {
  let since: number | null = null;
  for (const moment of replay(readRecording(path))) {
    since ??= wallOf(moment.segment, moment.turn.now);
    yield { moment, since };
  }
}

function fail(problem: string): number {
  warn(`raftmq: ${problem}`);
  return 1;
}

function readQuestion({ words, options }: Arguments) {
  const which = 'which recording? Name a file of it, or a directory such as data/1';
  const question = readAll({
    path: () => {
      const path = onlyOf(words, which, 'recording');
      return existsSync(path) ? path : refuse(`${path}: there is no such file or directory`);
    },
    question: () => questionIn(valuesOf(options, REPLAY)),
  });
  return { ...question, json: options['json'] !== undefined };
}

function questionIn({ at, turn, from, to, find }: Values<typeof REPLAY>): Question {
  const asked = [at, turn, from ?? to, find].filter((option) => option !== undefined);
  if (asked.length > 1) refuse('--at, --turn, --from with --to, and --find: one at a time');
  if (turn !== undefined) return (asked) => showTurn(asked, turn);
  if ((from ?? to ?? find) !== undefined) {
    return (asked) => tellAll(asked, from ?? 1, to ?? Infinity, find ?? '');
  }
  if (at === undefined) return summarise;
  const isTime = !/^\d+(\.\d+)?$/.test(at);
  const ms = isTime ? Date.parse(at) : Number(at);
  if (!Number.isNaN(ms)) return (asked) => showTurn(asked, turnAt(asked.path, ms, isTime));
  const allowed = 'ms since the recording began, or a time such as 2026-03-04T14:03:07.512Z';
  return refuse(`--at ${at}: allowed are ${allowed}`);
}
