import { connect } from '../../client/client.ts';
import { ClientAuth } from '../../client/platform/auth.ts';
import type { DecodedEvent } from '../../protocol/events.ts';
import { toJson } from '../../protocol/msgpack/to-text.ts';
import type { ParsedArgs } from '../arguments.ts';
import { resolveTarget } from '../connection-options.ts';
import { EventDeduplicator, followEvents, formatEvent, subscribeToEvents } from '../events.ts';
import { paintFor, warn } from '../terminal.ts';

/**
 * `raftmq events`: prints the events that the nodes publish, one per line, until Ctrl-C.
 *
 *     npm run -s events --                       leader changes, membership and writes
 *     npm run -s events -- --json                all events; so does the topic ''
 *     npm run -s events -- --json raft. peer.    roles, leaders, heartbeats and links, as JSON
 *     npm run -s events -- kv.orders/            changes to the keys that start with orders/
 *
 * Topics are prefixes. Errors and warnings about missed events go to standard error.
 */
export async function run(args: ParsedArgs): Promise<number> {
  const { positionals: topics, options } = args;
  const target = resolveTarget(args, 'events');
  const isJson = options['json'] !== undefined;
  const paint = paintFor(process.stdout);
  const deduplicator = topics.length === 0 && !isJson ? new EventDeduplicator() : null;
  if (deduplicator !== null && process.stderr.isTTY) warn(HINT);
  const print = (decoded: DecodedEvent): void => {
    if (deduplicator?.isNew(decoded) === false) return;
    const { topic, event } = decoded;
    process.stdout.write(
      `${isJson ? toJson({ topic, ...event }) : formatEvent(topic, event, paint)}\n`,
    );
  };
  if (target.data !== null) {
    await using client = connect({ ...target.options, session: false });
    return await followEvents(client, topics, print);
  }
  const { keys = null, plain = false } = target.connection;
  return await subscribeToEvents(target, topics, new ClientAuth({ file: keys, plain }), print);
}

const HINT =
  'Showing leader changes, membership changes and writes as they happen. Press Ctrl-C to stop.';
