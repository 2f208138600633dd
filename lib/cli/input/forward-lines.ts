import { printable } from '../../util/characters.ts';
import { readLines } from '../../util/decode.ts';
import type { Target } from '../connection-options.ts';
import { exitCodeOf } from '../exit-codes.ts';
import { reportRequestFailure } from '../queues/failure.ts';
import { warn } from '../terminal.ts';
import { type Line, LineBatches } from './line-batches.ts';

/** Passes batches of lines to a queue or a channel. */
export type LineSink = {
  /** The most lines that one batch can hold. */
  readonly linesMax: number;
  /** @throws {RaftmqError} for the first line that has failed. */
  publish(lines: readonly Line[]): Promise<void>;
  /** Says which lines have taken effect, for a command that ends early. */
  describeProgress(): string;
};

/** `text` applies to the input, and `json` to the output. */
export type LineFormat = { readonly text?: boolean; readonly json?: boolean };

/**
 * Passes the lines of standard input to `sink`, until one is invalid or fails, or a signal arrives.
 *
 * @returns the exit code, which is 0 if every line was passed on.
 */
export async function forwardLines(
  sink: LineSink,
  target: Target,
  { text: isText = false, json: isJson = false }: LineFormat,
): Promise<number> {
  if (process.stdin.isTTY) warn('Enter one value per line, and Ctrl-D to finish.');
  const batches = new LineBatches(readLines(process.stdin), sink.linesMax, isText);
  let failureCode = 1;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => {
      failureCode = exitCodeOf(signal);
      batches.cancel(`stopped by ${signal}`);
    });
  }
  try {
    for (let lines = await batches.take(); lines.length > 0; lines = await batches.take()) {
      await sink.publish(lines);
    }
    if (batches.problem === null) return 0;
    warn(`raftmq: ${printable(batches.problem)}`);
  } catch (reason) {
    reportRequestFailure(reason, isJson, target);
  }
  warn(`raftmq: ${sink.describeProgress()}`);
  return failureCode;
}

/**
 * @param last the last line up to which all have taken effect, or 0.
 * @param uncertain the last line that may have taken effect, or null if none after `last` has.
 */
export function describeProgress(
  verb: 'published' | 'sent',
  last: number,
  uncertain: number | null,
): string {
  const done = last === 0 ? [] : [`${verb} ${describeLines(1, last)}`];
  if (uncertain === null) {
    return last === 0
      ? `no line was ${verb}`
      : `${done}, but not line ${last + 1} or any later one`;
  }
  const unknown = `${describeLines(last + 1, uncertain)} may have been ${verb}`;
  return [...done, unknown, `no later line was ${verb}`].join('; ');
}

export function describeLines(first: number, last: number): string {
  return first === last ? `line ${first}` : `lines ${first} to ${last}`;
}
