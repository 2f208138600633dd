import { connect, RaftmqError, type WatchOptions } from '../../client/client.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import { throwConfigError } from '../../util/config-errors.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveCredentials, resolveEndpoints } from '../connection-options.ts';
import { formatWatchItem } from '../format/reply.ts';
import { onStopSignal } from '../processes.ts';
import { BufferedOutput, paintFor, warn } from '../terminal.ts';

/**
 * Prints every change of some keys, once and in order, one a line, until Ctrl-C.
 *
 *     npm run -s watch                               what is written from now on
 *     npm run -s watch -- orders/ --since 0 --json   of keys that start so, from the beginning
 *
 * It waits for its reader: nothing is lost when that one is slow. Afterwards it says on standard
 * error where to go on. Exit code 0 when it was told to stop, 1 if changes that are next are gone.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const options = parseWatchOptions(args);
  const endpoints = resolveEndpoints(args, 'client');
  const rawValues = args.options['typed'] !== undefined;
  const client = connect({ endpoints, ...resolveCredentials(args), rawValues });
  const watch = client.watch(options);
  onStopSignal(() => watch.close());
  client.status({ timeoutMs: CONNECT_WARNING_MS }).catch(({ code }: RaftmqError) => {
    // a refusal ends the watch, which is told below
    if (code !== 'UNAUTHORIZED')
      warn(`no node could be reached yet at ${endpoints.join(', ')}; still trying`);
  });

  const isJson = args.options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  const output = new BufferedOutput();
  try {
    for await (const item of watch) {
      await output.line(isJson ? toJson(item) : formatWatchItem(item, paint));
      // what comes in one go is printed in one go, but never waits for more to come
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
  if (watch.rev !== null) warn(`--since ${watch.rev} goes on from here`);
  return 0;
}

const CONNECT_WARNING_MS = 2000;

function describeWatchError({ code, message, reply }: RaftmqError): string {
  if (code !== 'COMPACTED') return message;
  return `${message}; --since ${reply.oldest} is the oldest that is left, and --reread begins with the keys as they are`;
}

/** @throws {ConfigError} if they cannot be used. */
function parseWatchOptions({
  options,
  positionals,
}: ParsedArgs): WatchOptions & { onCompacted: 'reread' } {
  const { since, reread } = options;
  const [prefix = '', ...others] = positionals;
  const problems: string[] = [];
  if (others.length > 0) {
    problems.push(`${JSON.stringify(others[0])}: a watch takes one prefix; quote white space`);
  }
  if (since !== undefined && !/^\d{1,15}$/.test(since)) {
    problems.push(`--since ${since}: a rev is a whole number; 0 is before the first change`);
  }
  if (problems.length > 0) throwConfigError(...problems);
  return {
    prefix,
    ...(since !== undefined && { since: Number(since) }),
    // as a type it may be either; without --reread no item of that kind comes
    onCompacted: (reread === undefined ? 'fail' : 'reread') as 'reread',
  };
}
