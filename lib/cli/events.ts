import type { ClientAuth } from '../client/auth.ts';
import { EventSource } from '../client/event-source.ts';
import { type DecodedEvent, decodeEvent } from '../protocol/events.ts';
import { toText } from '../protocol/msgpack/to-text.ts';
import { printable, unambiguous } from '../util/characters.ts';
import { onStopSignal } from './processes.ts';
import { type Paint, type Style, timeOfDay, warn } from './terminal.ts';

/** Silence may mean that nothing happens, or that nobody is there: says so if it is the latter. */
const CONNECT_WARNING_MS = 2000;
const EMPTY_FRAME = Buffer.alloc(0);

/** @returns the exit code: 1 if nobody lets us listen. */
export function subscribeToEvents(
  endpoints: readonly string[],
  topics: readonly string[],
  auth: ClientAuth,
  onEvent: (decoded: DecodedEvent) => void,
): Promise<number> {
  const lastSeq = new Map<number, number>();
  const onMessage = ([topic, body]: readonly Buffer[]): void => {
    const decoded = decodeEvent(topic ?? EMPTY_FRAME, body ?? EMPTY_FRAME);
    if (typeof decoded === 'string') return warn(`what came is no event: ${decoded}`);
    // whoever asked for a few topics does not get, and does not miss, the others
    if (topics.length === 0) warnAboutGap(decoded.event, lastSeq);
    onEvent(decoded);
  };
  return new Promise((resolve) => {
    let isUp = false;
    const rejections = new Map<string, string>();
    const prefixes = topics.length === 0 ? [''] : topics; // the prefix of every topic
    const sources = endpoints.map((endpoint) => {
      const onUp = (): void => {
        isUp = true;
      };
      const onAuthRejected = (cause: string): void => {
        rejections.set(endpoint, cause);
        if (rejections.size === endpoints.length) checkConnected();
      };
      return new EventSource({ endpoint, topics: prefixes, auth, onMessage, onUp, onAuthRejected });
    });
    const stop = (code: number): void => {
      clearTimeout(timer);
      for (const source of sources) source.close();
      resolve(code);
    };
    // once nobody lets us in, it is said why; silence of the others may mean that they are down
    const checkConnected = (): void => {
      const [rejection] = rejections.values();
      if (isUp) return;
      if (!rejection) {
        return warn(`no node could be reached yet at ${endpoints.join(', ')}; still trying`);
      }
      warn(`${rejection} (${[...rejections.keys()].join(', ')})`);
      stop(1);
    };
    const timer = setTimeout(checkConnected, CONNECT_WARNING_MS);
    onStopSignal(() => stop(0));
  });
}

/**
 * Says what a node published and we did not get: PUB drops for those who do not keep up.
 *
 * @param last the number of the newest event of each node.
 */
function warnAboutGap({ node, seq }: Event, lastSeq: Map<number, number>): void {
  const previous = lastSeq.get(node);
  lastSeq.set(node, seq);
  // a node that was started again counts from 1
  if (previous === undefined || seq <= previous + 1) return;
  warn(`node ${node}: ${seq - previous - 1} events were missed (${previous + 1} to ${seq - 1})`);
}

type Event = DecodedEvent['event'];

/** By the beginning of the topic; what is not here is not coloured. */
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

/** On every event, or of no use to people. */
const HIDDEN_FIELDS: readonly string[] = ['node', 'at', 'seq', 'cluster', 'incarnation', 'check'];

export function formatEvent(topic: string, event: Event, paint: Paint): string {
  const style = STYLES.find(([start]) => topic.startsWith(start))?.[1];
  // a key may hold anything, but an event is one line
  const escaped = unambiguous(topic) === topic ? topic : unambiguous(JSON.stringify(topic));
  const name = style === undefined ? escaped : paint(style, escaped);
  const fields = topic.startsWith('kv.') ? formatChange(event) : formatFields(event);
  return `${paint('dim', timeOfDay(event.at))} node ${event.node}  ${name}  ${fields}`;
}

/** The key is in the topic. */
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

/** Every node publishes most of what happens to a cluster: each thing is told once, by whoever is first. */
export class EventDeduplicator {
  /** What was told last: of revs, terms and configurations the number, of each peer whether it is up. */
  readonly #last = new Map<unknown, number | string>();

  isNew({ topic, event }: DecodedEvent): boolean {
    const { rev, term, leader, index, peer } = event;
    if (topic.startsWith('kv.')) return this.#isLater('rev', rev);
    // one that nobody follows any more is followed by another, of a later term
    if (topic === 'raft.leader') return leader !== null && this.#isLater('term', term);
    if (topic === 'raft.members') return this.#isLater('members', index);
    if (!/^peer\.(?:up|down)$/.test(topic)) return /^node\.(?:start|stop)$/.test(topic);
    const previous = this.#last.get(peer);
    this.#last.set(peer, topic);
    return previous !== topic;
  }

  #isLater(kind: string, number: unknown): boolean {
    if (Number(number) <= Number(this.#last.get(kind) ?? -1)) return false;
    this.#last.set(kind, Number(number));
    return true;
  }
}
