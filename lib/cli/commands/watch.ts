import { connect, RaftmqError } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { resolveTarget, warnIfUnreachable } from '../connection-options.ts';
import { formatWatchItem } from '../format/reply.ts';
import { onStopSignal } from '../processes.ts';
import type { WATCH } from '../syntax/requests.ts';
import type { ParsedArgs } from '../syntax/types.ts';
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
export async function run(args: ParsedArgs<typeof WATCH>): Promise<number> {
  const { since, reread, typed: rawValues, json: isJson } = args.options;
  const [prefix = ''] = args.positionals;
  const target = resolveTarget(args);
  const client = connect({ ...target.options, rawValues });
  // The cast selects the wider item type. Without --reread, no reread item is ever delivered.
  const onCompacted = (reread ? 'reread' : 'fail') as 'reread';
  const watch = client.watch({ prefix, since, onCompacted });
  onStopSignal(() => watch.close());
  warnIfUnreachable(client, target);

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
    const remedy = `use --since ${reason.reply.oldest} for the oldest retained changes, or --reread to start from the current keys`;
    warn(reason.code === 'COMPACTED' ? `${reason.message}; ${remedy}` : reason.message);
    return 1;
  } finally {
    await client.close();
  }
  await output.flush();
  if (watch.rev !== null) warn(`to resume from here, use --since ${watch.rev}`);
  return 0;
}
