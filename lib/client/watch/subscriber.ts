import { restoreValues } from '../../protocol/client/stored-value.ts';
import {
  batchTopic,
  decodeEvent,
  keyTopic,
  PROGRESS_TOPIC_PREFIX,
  progressTopic,
} from '../../protocol/events.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import type { ClientAuth } from '../auth.ts';
import { EventSource } from '../event-source.ts';
import { warn } from '../warning.ts';
import { extractPrefixRanges, type PrefixRange } from './revision-range.ts';

export type PublisherAddress = { readonly id: number; readonly events: string };

export type EventSubscriberOptions = {
  readonly auth: ClientAuth;
  /** Whether changes carry their values undecoded. */
  readonly rawValues?: boolean;
  /** Who publishes in the cluster, as far as is known; resolves to nobody if nobody can be asked. */
  readonly publishers: () => Promise<readonly PublisherAddress[]>;
  readonly onRange: (prefixRange: PrefixRange) => void;
  /** Of the cluster whose keys are watched; null if it has none, and then any is taken for it. */
  readonly clusterId: () => number | null;
};

/** A node that publishes marks, and whose marks are so late, is left for another one. */
const PROGRESS_TIMEOUT_MS = 700;
/** A node gets so long to connect and to send its first mark. */
const CONNECT_TIMEOUT_MS = 2000;
/** A node that has not got so far as others were, so long ago, is left for another one. */
const LAG_TIMEOUT_MS = 1000;
/** After a node was left the next one is tried, but not in a frenzy. */
const REDIAL_MS = 250;
/** Most messages that wait to be read. What a node drops is asked for. */
const RECEIVE_QUEUE_MAX = 1000;

/**
 * The events of one node, whichever is well, for all watches of a client. What is lost while it
 * changes from one to another is asked for. Chance spreads the watchers over the nodes.
 */
export class EventSubscriber {
  readonly #options: EventSubscriberOptions;
  readonly #prefixes = new Set<string>();
  #source: EventSource | null = null;
  publisher: PublisherAddress | null = null;
  /** It has said that it is of our cluster: until then, what it publishes may be about other keys. */
  #isSameCluster = false;
  /** It is of an older version, and publishes every change by itself. */
  #isUnbatched = false;
  #closing: Promise<void> = Promise.resolve();
  #isDialling = false;
  #dialledAtMs = Number.NEGATIVE_INFINITY;
  /** When the node is given up unless it is heard until then. */
  #deadlineMs = Number.POSITIVE_INFINITY;
  #rev = 0;
  /** The cluster had this rev then, and the node had not. */
  #behind: { readonly rev: number; readonly atMs: number } | null = null;

  constructor(options: EventSubscriberOptions) {
    this.#options = options;
  }

  subscribe(prefix: string): void {
    if (this.#prefixes.has(prefix)) return;
    this.#prefixes.add(prefix);
    this.#source?.subscribe(this.#topicsFor(prefix));
  }

  unsubscribe(prefix: string): void {
    if (!this.#prefixes.delete(prefix)) return;
    this.#source?.unsubscribe(this.#topicsFor(prefix));
    if (this.#prefixes.size === 0) this.#disconnect();
  }

  /** The cluster has this rev, as some node said in passing. */
  observeClusterRev(rev: number, nowMs: number): void {
    if (rev > this.#rev) this.#behind ??= { rev, atMs: nowMs };
  }

  /** To be called now and then: notices that the node is silent or left behind. */
  checkPublisher(nowMs: number): void {
    if (this.#prefixes.size === 0 || this.#isDialling) return;
    if (this.#behind && this.#behind.rev <= this.#rev) this.#behind = null;
    const isBehind = this.#behind !== null && nowMs - this.#behind.atMs >= LAG_TIMEOUT_MS;
    const shouldSwitch = this.#source === null || nowMs >= this.#deadlineMs || isBehind;
    if (shouldSwitch && nowMs - this.#dialledAtMs >= REDIAL_MS) this.#dial(nowMs).catch(warn);
  }

  async close(): Promise<void> {
    this.#prefixes.clear();
    this.#disconnect();
    await this.#closing;
  }

  #disconnect(): void {
    this.#closing = Promise.all([this.#closing, this.#source?.close()]).then(() => {});
    this.#source = null;
    this.publisher = null;
    this.#isSameCluster = false;
    this.#isUnbatched = false;
  }

  async #dial(nowMs: number): Promise<void> {
    this.#isDialling = true;
    this.#dialledAtMs = nowMs;
    const previous = this.publisher;
    this.#disconnect();
    const next = pickNextPublisher(await this.#options.publishers(), previous);
    this.#isDialling = false;
    if (next === null || this.#prefixes.size === 0) return;
    this.publisher = next;
    this.#behind = null;
    this.#rev = 0;
    this.#deadlineMs = performance.now() + CONNECT_TIMEOUT_MS;
    this.#source = new EventSource({
      endpoint: next.events,
      topics: [...this.#prefixes].flatMap((prefix) => this.#topicsFor(prefix)),
      auth: this.#options.auth,
      receiveQueueMax: RECEIVE_QUEUE_MAX,
      onMessage: ([topic, body]) => topic && body && this.#onEvent(topic, body),
      // who answers there the next time may be another one
      onDisconnected: () => {
        this.#deadlineMs = 0;
      },
    });
  }

  #onEvent(topic: Buffer, body: Buffer): void {
    const decoded = decodeEvent(topic, body);
    if (typeof decoded === 'string') return; // it is no event of ours
    if (decoded.topic.startsWith(PROGRESS_TOPIC_PREFIX)) this.#onProgress(decoded.event);
    if (!this.#isSameCluster) return;
    if (this.#options.rawValues) restoreValues(decoded.event, body);
    for (const prefixRange of extractPrefixRanges(decoded, body.length)) {
      if (this.#prefixes.has(prefixRange.prefix)) this.#options.onRange(prefixRange);
    }
  }

  /** The marks of longer prefixes come along with those of `prefix`. */
  #topicsFor(prefix: string): readonly string[] {
    const topics = [progressTopic(prefix), batchTopic(prefix)];
    return this.#isUnbatched ? [...topics, keyTopic(prefix)] : topics;
  }

  #onProgress({ rev, every, history, batches }: { readonly [member: string]: unknown }): void {
    const clusterId = this.#options.clusterId();
    this.#isSameCluster = clusterId === null || history === clusterId;
    if (!this.#isSameCluster) {
      this.#deadlineMs = 0;
      return;
    }
    if (typeof rev === 'number') this.#rev = Math.max(this.#rev, rev);
    if (batches !== true && !this.#isUnbatched) {
      this.#isUnbatched = true;
      this.#source?.subscribe([...this.#prefixes].map(keyTopic));
    }
    const everyMs = typeof every === 'number' && every >= 0 ? every : 0;
    this.#deadlineMs = performance.now() + 3 * everyMs + PROGRESS_TIMEOUT_MS;
  }
}

/** The one after `before`, by id, of those that can be reached; any one if there was none. */
function pickNextPublisher(
  known: readonly PublisherAddress[],
  previous: PublisherAddress | null,
): PublisherAddress | null {
  const usable = known.filter(({ events }) => validateEndpoint(events) === null);
  const inOrder = usable.sort((a, b) => a.id - b.id);
  if (previous === null) return inOrder[Math.floor(Math.random() * inOrder.length)] ?? null;
  return inOrder.find(({ id }) => id > previous.id) ?? inOrder[0] ?? null;
}
