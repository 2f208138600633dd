import { connect } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { linesOf } from '../../util/decode.ts';
import type { Arguments } from '../arguments.ts';
import { accessOf, endpointsOf, timeoutOf } from '../connection-options.ts';
import { onOneLine } from '../format/reply.ts';
import { type AnsweredLine, answerLines, showAnswer } from '../request-runner.ts';
import { paintFor, warn } from '../terminal.ts';

/**
 * The DEALER script: carries out commands from standard input, one a line, and prints one reply a
 * line, in the order of the commands.
 *
 *     printf 'put a 1\nget a\n' | npm run -s client -- --json
 *
 * Exit code 0 if every command succeeded, 1 if any failed, 2 if it could not start.
 */
export async function run(given: Arguments): Promise<number> {
  const endpoints = endpointsOf(given, 'client');
  const isTyped = given.options['typed'] !== undefined;
  const client = connect({
    endpoints,
    ...accessOf(given),
    ...timeoutOf(given),
    rawValues: isTyped,
  });
  const isJson = given.options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  if (process.stdin.isTTY) warn(HINT);
  const print = (answered: AnsweredLine): void => {
    const { id, reply } = answered;
    const line = isJson ? toJson({ id, ...reply }) : onOneLine(showAnswer(answered, paint));
    process.stdout.write(`${line}\n`);
  };
  try {
    const isDone = await answerLines(linesOf(process.stdin), client, print, isTyped);
    return isDone ? 0 : 1;
  } finally {
    await client.close();
  }
}

const HINT = 'commands, one a line; Ctrl-D ends. To type many, npm run shell is more comfortable';
