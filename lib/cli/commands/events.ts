import { ClientAuth } from '../../client/auth.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveCredentials, resolveEndpoints } from '../connection-options.ts';
import { EventDeduplicator, formatEvent, subscribeToEvents } from '../events.ts';
import { paintFor, warn } from '../terminal.ts';

/**
 * The SUB script: prints what the nodes of a cluster publish, one event a line, until Ctrl-C.
 *
 *     npm run -s events                          who leads, who came and went, what was written
 *     npm run -s events -- --json                everything; so does '' as a topic
 *     npm run -s events -- --json raft. peer.    roles, leaders, heartbeats and links, as JSON
 *     npm run -s events -- kv.orders/            changes of the keys that start with orders/
 *
 * Topics are prefixes. Complaints, and gaps where events were missed, go to standard error.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const { positionals: topics, options } = args;
  const { keys = null, plain = false } = resolveCredentials(args);
  const isJson = options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  const deduplicator = topics.length === 0 && !isJson ? new EventDeduplicator() : null;
  if (deduplicator !== null && process.stderr.isTTY) warn(HINT);
  const access = new ClientAuth({ file: keys, plain });
  return await subscribeToEvents(resolveEndpoints(args, 'events'), topics, access, (decoded) => {
    if (deduplicator?.isNew(decoded) === false) return;
    const { topic, event } = decoded;
    process.stdout.write(
      `${isJson ? toJson({ topic, ...event }) : formatEvent(topic, event, paint)}\n`,
    );
  });
}

const HINT = 'tells who leads, who comes and goes, what is written, as it happens; Ctrl-C ends';
