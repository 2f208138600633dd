import { connect, RaftmqError, type WatchOptions } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveTarget, warnIfUnreachable } from '../connection-options.ts';
import { formatWatchItem } from '../format/reply.ts';
import { onStopSignal } from '../processes.ts';
import { BufferedOutput, paintFor, warn } from '../terminal.ts';

/**
 * `raftmq watch`: prints every change to the keys with a prefix, exactly once and in order, until
 * Ctrl-C.
 *
 *     raftmq watch                            all changes from now on
 *     raftmq watch orders/ --since 0 --json   changes under orders/, from the first revision
 *
 * A slow reader causes backpressure, so no change is lost. On exit the command prints the revision
 * to resume from on standard error.
 *
 * @returns 0 after a stop signal, or 1 if the watch failed, for example because of compaction.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const options = parseWatchOptions(args);
  const target = resolveTarget(args);
  const rawValues = args.options['typed'] !== undefined;
  const client = connect({ ...target.options, rawValues });
  const watch = client.watch(options);
  onStopSignal(() => watch.close());
  warnIfUnreachable(client, target);

  const isJson = args.options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  const output = new BufferedOutput();
  try {
    for await (const item of watch) {
      await output.line(isJson ? toJson(item) : formatWatchItem(item, paint));
      // Batch the changes that arrive together, but never delay output to wait for more.
      if (watch.isIdle) await output.flush();
    }
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    await output.flush();
    warn(describeWatchError(reason));
    return 1;
  } finally {
    await client.close();
  }
  await output.flush();
  if (watch.rev !== null) warn(`to resume from here, use --since ${watch.rev}`);
  return 0;
}

function describeWatchError({ code, message, reply }: RaftmqError): string {
  if (code !== 'COMPACTED') return message;
  return `${message}; use --since ${reply.oldest} for the oldest retained changes, or --reread to start from the current keys`;
}

/** @throws {ConfigError} if an argument is invalid. */
function parseWatchOptions(args: ParsedArgs): WatchOptions & { onCompacted: 'reread' } {
  const { since, reread } = args.options;
  const [prefix = '', ...others] = args.positionals;
  const problems: string[] = [];
  if (others.length > 0) {
    problems.push(
      `unexpected argument ${JSON.stringify(others[0])}: watch takes one prefix; quote it if it contains whitespace`,
    );
  }
  if (since !== undefined && !/^\d{1,15}$/.test(since)) {
    problems.push(
      `--since ${since}: expected a revision (a non-negative integer); 0 starts with the first change`,
    );
  }
  if (problems.length > 0) throwConfigError(...problems);
  return {
    prefix,
    ...(since !== undefined && { since: Number(since) }),
    // The cast selects the wider item type. Without --reread, no reread item is ever delivered.
    onCompacted: (reread === undefined ? 'fail' : 'reread') as 'reread',
  };
}
