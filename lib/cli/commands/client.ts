import { connect } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { readLines } from '../../util/decode.ts';
import type { ParsedArgs } from '../arguments.ts';
import { adviseOnce, parseTimeout, resolveTarget } from '../connection-options.ts';
import { toSingleLine } from '../format/reply.ts';
import { formatResult, type LineResult, runLines } from '../request-runner.ts';
import { paintFor, warn } from '../terminal.ts';

/**
 * `raftmq client`: runs commands from standard input, one per line, and prints one reply per line
 * in the same order.
 *
 *     printf 'put a 1\nget a\n' | npm run -s client -- --json
 *
 * @returns 0 if every command succeeded, or 1 if any failed.
 * @throws {ConfigError} if an option is invalid.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const target = resolveTarget(args);
  const advise = adviseOnce(target);
  const isTyped = args.options['typed'] !== undefined;
  const client = connect({
    ...target.options,
    ...parseTimeout(args),
    rawValues: isTyped,
  });
  const isJson = args.options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  if (process.stdin.isTTY) warn(HINT);
  const print = (result: LineResult): void => {
    const { id, reply } = result;
    const line = isJson ? toJson({ id, ...reply }) : toSingleLine(formatResult(result, paint));
    process.stdout.write(`${line}\n`);
    advise(reply);
  };
  try {
    const allSucceeded = await runLines(readLines(process.stdin), client, print, isTyped);
    return allSucceeded ? 0 : 1;
  } finally {
    await client.close();
  }
}

const HINT =
  'Enter one command per line, and Ctrl-D to finish. For interactive use, try raftmq shell.';
