import type { ClientAuth } from '../client/auth.ts';
import { EventSource } from '../client/event-source.ts';
import { type DecodedEvent, decodeEvent } from '../protocol/events.ts';
import { toText } from '../protocol/msgpack/to-text.ts';
import { distinct, printable } from '../util/characters.ts';
import { stopWith } from './processes.ts';
import { type Paint, type Style, timeOfDay, warn } from './terminal.ts';

/** Silence may mean that nothing happens, or that nobody is there: says so if it is the latter. */
const PATIENCE_MS = 2000;
const NOTHING = Buffer.alloc(0);

/** @returns the exit code: 1 if nobody lets us listen. */
export function hearEvents(
  endpoints: readonly string[],
  topics: readonly string[],
  auth: ClientAuth,
  take: (decoded: DecodedEvent) => void,
): Promise<number> {
  const last = new Map<number, number>();
  const onMessage = ([topic, body]: readonly Buffer[]): void => {
    const decoded = decodeEvent(topic ?? NOTHING, body ?? NOTHING);
    if (typeof decoded === 'string') return warn(`what came is no event: ${decoded}`);
    // whoever asked for a few topics does not get, and does not miss, the others
    if (topics.length === 0) tellGap(decoded.event, last);
    take(decoded);
  };
  return new Promise((resolve) => {
    let isUp = false;
    const refusals = new Map<string, string>();
    const wanted = topics.length === 0 ? [''] : topics; // the prefix of every topic
    const sources = endpoints.map((endpoint) => {
      const onUp = (): void => {
        isUp = true;
      };
      const onAuthRejected = (cause: string): void => {
        refusals.set(endpoint, cause);
        if (refusals.size === endpoints.length) judge();
      };
      return new EventSource({ endpoint, topics: wanted, auth, onMessage, onUp, onAuthRejected });
    });
    const stop = (code: number): void => {
      clearTimeout(waiting);
      for (const source of sources) source.close();
      resolve(code);
    };
    // once nobody lets us in, it is said why; silence of the others may mean that they are down
    const judge = (): void => {
      const [refusal] = refusals.values();
      if (isUp) return;
      if (!refusal) {
        return warn(`no node could be reached yet at ${endpoints.join(', ')}; still trying`);
      }
      warn(`${refusal} (${[...refusals.keys()].join(', ')})`);
      stop(1);
    };
    const waiting = setTimeout(judge, PATIENCE_MS);
    stopWith(() => stop(0));
  });
}

/**
 * Says what a node published and we did not get: PUB drops for those who do not keep up.
 *
 * @param last the number of the newest event of each node.
 */
function tellGap({ node, seq }: Event, last: Map<number, number>): void {
  const before = last.get(node);
  last.set(node, seq);
  // a node that was started again counts from 1
  if (before === undefined || seq <= before + 1) return;
  warn(`node ${node}: ${seq - before - 1} events were missed (${before + 1} to ${seq - 1})`);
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
const NOT_SHOWN: readonly string[] = ['node', 'at', 'seq', 'cluster', 'incarnation', 'check'];

export function showEvent(topic: string, event: Event, paint: Paint): string {
  const style = STYLES.find(([start]) => topic.startsWith(start))?.[1];
  // a key may hold anything, but an event is one line
  const written = distinct(topic) === topic ? topic : distinct(JSON.stringify(topic));
  const name = style === undefined ? written : paint(style, written);
  const fields = topic.startsWith('kv.') ? showChange(event) : showFields(event);
  return `${paint('dim', timeOfDay(event.at))} node ${event.node}  ${name}  ${fields}`;
}

/** The key is in the topic. */
function showChange({ rev, value, deleted }: Event): string {
  return `${deleted === true ? 'deleted' : `= ${toText(value)}`}  rev ${rev}`;
}

function showFields(event: Event): string {
  return Object.entries(event)
    .filter(([name]) => !NOT_SHOWN.includes(name))
    .map(([name, value]) => {
      return `${name} ${typeof value === 'string' ? printable(value) : toText(value)}`;
    })
    .join(', ');
}

/** Every node publishes most of what happens to a cluster: each thing is told once, by whoever is first. */
export class News {
  /** What was told last: of revs, terms and configurations the number, of each peer whether it is up. */
  readonly #last = new Map<unknown, number | string>();

  isNew({ topic, event }: DecodedEvent): boolean {
    const { rev, term, leader, index, peer } = event;
    if (topic.startsWith('kv.')) return this.#isLater('rev', rev);
    // one that nobody follows any more is followed by another, of a later term
    if (topic === 'raft.leader') return leader !== null && this.#isLater('term', term);
    if (topic === 'raft.members') return this.#isLater('members', index);
    if (!/^peer\.(?:up|down)$/.test(topic)) return /^node\.(?:start|stop)$/.test(topic);
    const before = this.#last.get(peer);
    this.#last.set(peer, topic);
    return before !== topic;
  }

  #isLater(what: string, number: unknown): boolean {
    if (Number(number) <= Number(this.#last.get(what) ?? -1)) return false;
    this.#last.set(what, Number(number));
    return true;
  }
}
