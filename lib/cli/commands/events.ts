import { connect } from '../../client/client.ts';
import { ClientAuth } from '../../client/platform/auth.ts';
import { EventSource } from '../../client/platform/event-source.ts';
import { type DecodedEvent, decodeEvent } from '../../protocol/events.ts';
import { toJson, toText } from '../../protocol/msgpack/to-text.ts';
import { printable, unambiguous } from '../../util/characters.ts';
import { plural } from '../../util/plural.ts';
import { CONNECT_WARNING_MS, resolveTarget, type Target } from '../connection-options.ts';
import { onStopSignal } from '../processes.ts';
import type { EVENTS } from '../syntax/requests.ts';
import type { ParsedArgs } from '../syntax/types.ts';
import { type Paint, paintFor, type Style, timeOfDay, warn } from '../terminal.ts';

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
export async function run(args: ParsedArgs<typeof EVENTS>): Promise<number> {
  const { positionals: topics, options } = args;
  const target = resolveTarget(args, 'events');
  const isJson = options.json === true;
  const paint = paintFor(process.stdout);
  const deduplicator = topics.length === 0 && !isJson ? new EventDeduplicator() : null;
  if (deduplicator !== null && process.stderr.isTTY) warn(HINT);
  const lastSeq = new Map<number, number>();
  const print = (decoded: DecodedEvent): void => {
    // A topic filter skips sequence numbers, so gaps can be detected only without one.
    if (topics.length === 0) warnAboutGap(decoded.event, lastSeq);
    if (deduplicator?.isNew(decoded) === false) return;
    const { topic, event } = decoded;
    process.stdout.write(
      `${isJson ? toJson({ topic, ...event }) : formatEvent(topic, event, paint)}\n`,
    );
  };
  const prefixes = topics.length === 0 ? [''] : topics; // The empty prefix matches every topic.
  if (target.data === null) return await subscribeToEvents(target, prefixes, print);
  // A client finds the nodes again when they move, and checks their cluster ID.
  await using client = connect({ ...target.options, session: false });
  const stream = client.events(prefixes);
  onStopSignal(() => stream.close());
  for await (const { topic, ...event } of stream) print({ topic, event });
  return 0;
}

const HINT =
  'Showing leader changes, membership changes and writes as they happen. Press Ctrl-C to stop.';

const EMPTY_FRAME = Buffer.alloc(0);

/**
 * Subscribes to every endpoint and passes events to `onEvent` until a stop signal.
 *
 * @returns the exit code, which is 1 if authentication failed and no node could be reached.
 */
function subscribeToEvents(
  { endpoints, connection, advice }: Target,
  topics: readonly string[],
  onEvent: (decoded: DecodedEvent) => void,
): Promise<number> {
  const auth = new ClientAuth(connection);
  const onMessage = ([topic, body]: readonly Buffer[]): void => {
    const decoded = decodeEvent(topic ?? EMPTY_FRAME, body ?? EMPTY_FRAME);
    if (typeof decoded === 'string') return warn(`received an invalid event: ${decoded}`);
    onEvent(decoded);
  };
  return new Promise((resolve) => {
    let hasConnected = false;
    const connected = new Set<string>();
    const rejections = new Map<string, string>();
    const sources = endpoints.map((endpoint) => {
      const onUp = (): void => {
        hasConnected = true;
        connected.add(endpoint);
        rejections.delete(endpoint);
      };
      const onDisconnected = (): void => {
        if (connected.delete(endpoint) && connected.size === 0) timer.refresh();
      };
      const onAuthRejected = (cause: string): void => {
        rejections.set(endpoint, cause);
        if (!hasConnected && rejections.size === endpoints.length) checkConnected();
      };
      const callbacks = { onMessage, onUp, onDisconnected, onAuthRejected };
      return new EventSource({ endpoint, topics, auth, ...callbacks });
    });
    const stop = (code: number): void => {
      clearTimeout(timer);
      for (const source of sources) source.close();
      resolve(code);
    };
    // If no node has ever connected, an authentication failure is fatal. If there was no such failure,
    // the nodes may just be down.
    const checkConnected = (): void => {
      const [rejection] = rejections.values();
      if (connected.size > 0) return;
      if (!rejection || hasConnected) {
        const cause = rejection ? ` (${rejection})` : '';
        const problem = `cannot reach any node at ${endpoints.join(', ')}${cause}`;
        return warn(`${problem}; still trying${hasConnected ? '' : advice}`);
      }
      warn(`${rejection} (${[...rejections.keys()].join(', ')})`);
      stop(1);
    };
    const timer = setTimeout(checkConnected, CONNECT_WARNING_MS);
    onStopSignal(() => stop(0));
  });
}

/**
 * Warns about missed events. A PUB socket drops messages for subscribers that fall behind.
 *
 * @param lastSeq the sequence number of the latest event from each node.
 */
function warnAboutGap({ node, seq }: Event, lastSeq: Map<number, number>): void {
  const previous = lastSeq.get(node);
  lastSeq.set(node, seq);
  // A restarted node starts counting at 1 again.
  if (previous === undefined || seq <= previous + 1) return;
  const missed = seq - previous - 1;
  const range = missed === 1 ? `${seq - 1}` : `${previous + 1} to ${seq - 1}`;
  warn(`node ${node}: missed ${plural(missed, 'event')} (${range})`);
}

type Event = DecodedEvent['event'];

/** Colors by topic prefix. Other topics are not colored. */
const STYLES: readonly (readonly [string, Style])[] = [
  ['raft.heartbeat', 'dim'],
  ['raft.commit', 'dim'],
  ['raft.', 'magenta'],
  ['cluster.', 'yellow'],
  ['peer.up', 'green'],
  ['peer.down', 'red'],
  ['node.', 'yellow'],
  ['kv.', 'cyan'],
];

/** Fields that are already in the line prefix, or that are useful only to programs. */
const HIDDEN_FIELDS: readonly string[] = ['node', 'at', 'seq', 'cluster', 'incarnation', 'check'];

export function formatEvent(topic: string, event: Event, paint: Paint): string {
  const style = STYLES.find(([start]) => topic.startsWith(start))?.[1];
  // A key can contain any character, but each event must stay on one line.
  const escaped = unambiguous(topic) === topic ? topic : unambiguous(JSON.stringify(topic));
  const name = style === undefined ? escaped : paint(style, escaped);
  const fields = topic.startsWith('kv.') ? formatChange(event) : formatFields(event);
  return `${paint('dim', timeOfDay(event.at))} node ${event.node}  ${name}  ${fields}`;
}

/** Formats a key change. The key is omitted because it is part of the topic. */
function formatChange({ rev, value, deleted }: Event): string {
  return `${deleted === true ? 'deleted' : `= ${toText(value)}`}  rev ${rev}`;
}

function formatFields(event: Event): string {
  return Object.entries(event)
    .filter(([name]) => !HIDDEN_FIELDS.includes(name))
    .map(([name, value]) => {
      return `${name} ${typeof value === 'string' ? printable(value) : toText(value)}`;
    })
    .join(', ');
}

/**
 * Filters events down to one report per cluster change. Most changes are published by every node,
 * and only the first report passes.
 */
export class EventDeduplicator {
  /** The last reported revision, term and configuration index, and the last state of each peer. */
  readonly #lastReported = new Map<unknown, number | string>();

  isNew({ topic, event }: DecodedEvent): boolean {
    const { rev, term, leader, index, peer } = event;
    if (topic.startsWith('kv.')) return this.#advanceIfLater('rev', rev);
    // Skip the loss of a leader, because the next leader is reported with its higher term.
    if (topic === 'raft.leader') return leader !== null && this.#advanceIfLater('term', term);
    if (topic === 'raft.members') return this.#advanceIfLater('members', index);
    if (!/^peer\.(?:up|down)$/.test(topic)) return /^node\.(?:start|stop)$/.test(topic);
    const previous = this.#lastReported.get(peer);
    this.#lastReported.set(peer, topic);
    return previous !== topic;
  }

  #advanceIfLater(kind: string, position: unknown): boolean {
    if (Number(position) <= Number(this.#lastReported.get(kind) ?? -1)) return false;
    this.#lastReported.set(kind, Number(position));
    return true;
  }
}
