import { connect } from '../../client/client.ts';
import { isReadOnly } from '../../protocol/client/operations.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { readLines, type Undecodable } from '../../util/decode.ts';
import { adviseOnce, resolveTarget } from '../connection-options.ts';
import { toSingleLine } from '../format/reply.ts';
import { parseLine } from '../request-parser.ts';
import { formatResult, type LineResult, runLines } from '../request-runner.ts';
import type { CLIENT } from '../syntax/requests.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { paintFor, warn } from '../terminal.ts';

/**
 * `raftmq client`: runs commands from standard input, one per line, and prints one reply per line
 * in the same order.
 *
 *     printf 'put a 1\nget a\n' | npm run -s client -- --json
 *
 * @returns 0 if every command succeeded, or 1 if any failed or a closed output cut a series of writes short.
 */
export async function run(args: ParsedArgs<typeof CLIENT>): Promise<number> {
  const target = resolveTarget(args);
  const advise = adviseOnce(target);
  const { typed: isTyped, json: isJson, timeout: timeoutMs } = args.options;
  await using client = connect({ ...target.options, timeoutMs, rawValues: isTyped });
  const paint = paintFor(process.stdout);
  if (process.stdin.isTTY) warn(HINT);
  let hasWritten = false;
  const print = (result: LineResult): void => {
    const { id, op, isBuiltIn, reply } = result;
    hasWritten ||= !isReadOnly(op, isBuiltIn);
    const line = isJson ? toJson({ id, ...reply }) : toSingleLine(formatResult(result, paint));
    process.stdout.write(`${line}\n`);
    advise(reply);
  };
  const input = new ScriptInput();
  const allSucceeded = await runLines(input.read(), client, print, isTyped);
  // `head` routinely ends a series of reads.
  return allSucceeded && !(input.isCutShort && hasWritten) ? 0 : 1;
}

/** Reads the lines of standard input, until it ends or the reader of the replies has left. */
class ScriptInput {
  isCutShort = false;

  async *read(): AsyncGenerator<string | Undecodable> {
    let [isOutputClosed, number] = [false, 0];
    const onOutputError = (): void => {
      isOutputClosed = true;
    };
    process.stdout.on('error', onOutputError);
    try {
      for await (const line of readLines(process.stdin)) {
        number += 1;
        this.isCutShort = isOutputClosed && parseLine(line).kind !== 'Blank';
        if (this.isCutShort) {
          return warn(
            `raftmq: standard output was closed, so the commands from line ${number} on did not run; ` +
              'to run all of them, redirect the output to a file',
          );
        }
        yield line;
      }
    } finally {
      process.stdout.off('error', onOutputError);
    }
  }
}

const HINT =
  'Enter one command per line, and Ctrl-D to finish. For interactive use, try raftmq shell.';
