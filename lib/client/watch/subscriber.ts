import { restoreValues } from '../../protocol/client/stored-value.ts';
import {
  batchTopic,
  decodeEvent,
  keyTopic,
  NODE_PROGRESS_TOPIC,
  PROGRESS_TOPIC_PREFIX,
  progressTopic,
} from '../../protocol/events.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import type { ClientAuth } from '../cluster/auth.ts';
import type { Platform, Subscription } from '../platform.ts';
import { extractPrefixRanges, type PrefixRange } from './revision-range.ts';
import { DEFAULT_FEED, type FeedStatus } from './watch-state.ts';

export type PublisherAddress = { readonly id: number; readonly events: string };

export type EventSubscriberOptions = {
  readonly platform: Platform;
  readonly auth: ClientAuth;
  /** Whether changes carry their values undecoded. */
  readonly rawValues?: boolean;
  /** Resolves to the nodes' event endpoints, or to an empty list if the cluster is unreachable. */
  readonly publishers: () => Promise<readonly PublisherAddress[]>;
  readonly onRange: (prefixRange: PrefixRange) => void;
  /** Called when the subscriber leaves a node, or finds that the node has dropped events. */
  readonly onFeedLost?: () => void;
  /** Returns the ID of the watched cluster. If it is null, events from any cluster are accepted. */
  readonly clusterId: () => number | null;
};

/** The subscriber switches nodes when progress notifications are overdue by this long. */
const PROGRESS_TIMEOUT_MS = 700;
/** The time allowed for connecting and receiving the first progress notification. */
const CONNECT_TIMEOUT_MS = 2000;
/**
 * The subscriber switches nodes when its node has not reached a known revision within this time.
 */
const LAG_TIMEOUT_MS = 1000;
/** The minimum interval between connection attempts. */
const REDIAL_MS = 250;
/** After this many failed attempts in a row, the interval doubles up to `REDIAL_MS_MAX`. */
const QUICK_DIALS_MAX = 5;
const REDIAL_MS_MAX = 4000;
/** A longer time between two checks means that this process was busy or paused. */
const CHECK_GAP_MS_MAX = 400;
/** The interval of `NODE_PROGRESS_TOPIC`. */
const NODE_PROGRESS_MS = 100;

/**
 * Receives events from one healthy node for all watches of a client. The first node is chosen at
 * random to spread the load. Watches fetch any changes that are lost during a switch of nodes.
 *
 * The connection outlives the last watch, without any subscription, so that the next watch does not
 * have to wait for a new one.
 */
export class EventSubscriber {
  readonly #options: EventSubscriberOptions;
  readonly #prefixes = new Set<string>();
  #source: Subscription | null = null;
  publisher: PublisherAddress | null = null;
  feed: FeedStatus = DEFAULT_FEED;
  /** Whether the node has confirmed the cluster ID. Until it has, its events are ignored. */
  #isSameCluster = false;
  /** Whether the node runs an older version that publishes each change as a separate event. */
  #isUnbatched = false;
  /** The last round of the node's own progress events, or null if it has published none. */
  #round: number | null = null;
  /** The number of connection attempts since the last progress notification. */
  #dialCount = 0;
  #checkedAtMs = Number.POSITIVE_INFINITY;
  #closing: Promise<void> = Promise.resolve();
  #isDialling = false;
  #isClosed = false;
  #dialledAtMs = Number.NEGATIVE_INFINITY;
  /** The time by which the next progress notification must arrive. */
  #deadlineMs = Number.POSITIVE_INFINITY;
  /** The highest revision in the node's progress notifications. */
  #publisherRev = 0;
  /** A revision that the cluster had reached at `atMs` but this node had not. */
  #behind: { readonly rev: number; readonly atMs: number } | null = null;

  constructor(options: EventSubscriberOptions) {
    this.#options = options;
  }

  subscribe(prefix: string): void {
    if (this.#prefixes.has(prefix)) return;
    if (this.#prefixes.size === 0) this.#resume();
    this.#prefixes.add(prefix);
    this.#source?.subscribe(this.#topicsFor(prefix));
  }

  unsubscribe(prefix: string): void {
    if (!this.#prefixes.delete(prefix)) return;
    this.#source?.unsubscribe(this.#topicsFor(prefix));
    if (this.#prefixes.size > 0) return;
    this.#source?.unsubscribe([NODE_PROGRESS_TOPIC]);
    if (this.#deadlineMs === 0) this.#disconnect();
  }

  #resume(): void {
    this.#source?.subscribe([NODE_PROGRESS_TOPIC]);
    this.#round = null;
    this.#behind = null;
    const timeoutMs = this.#isSameCluster ? PROGRESS_TIMEOUT_MS : CONNECT_TIMEOUT_MS;
    this.#deadlineMs = this.#options.platform.clock.now() + timeoutMs;
  }

  /** Records a revision that some node reported in its status. */
  observeClusterRev(rev: number, nowMs: number): void {
    if (rev > this.#publisherRev) this.#behind ??= { rev, atMs: nowMs };
  }

  /** Switches to another node if this one is unresponsive or lagging. Call it periodically. */
  checkPublisher(nowMs: number): void {
    // After a pause of this process, the overdue events may be waiting to be read.
    const wasPaused = nowMs - this.#checkedAtMs > CHECK_GAP_MS_MAX && this.#source !== null;
    this.#checkedAtMs = nowMs;
    if (this.#prefixes.size === 0 || this.#isDialling || wasPaused) return;
    if (this.#behind && this.#behind.rev <= this.#publisherRev) this.#behind = null;
    const isBehind = this.#behind !== null && nowMs - this.#behind.atMs >= LAG_TIMEOUT_MS;
    const shouldSwitch = this.#source === null || nowMs >= this.#deadlineMs || isBehind;
    const doublings = Math.max(0, this.#dialCount - QUICK_DIALS_MAX);
    const intervalMs = Math.min(REDIAL_MS * 2 ** doublings, REDIAL_MS_MAX);
    if (shouldSwitch && nowMs - this.#dialledAtMs >= intervalMs)
      this.#dial(nowMs).catch(this.#options.platform.onError);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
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
    this.#round = null;
    this.#options.onFeedLost?.();
  }

  async #dial(nowMs: number): Promise<void> {
    this.#isDialling = true;
    this.#dialledAtMs = nowMs;
    this.feed = { everyMs: 0, isUnreachable: this.#dialCount > 0 };
    const previous = this.publisher;
    this.#disconnect();
    const next = pickNextPublisher(
      await this.#options.publishers(),
      previous,
      this.#options.platform.random,
    );
    this.#isDialling = false;
    if (next === null || this.#isClosed) return;
    this.publisher = next;
    this.#dialCount += 1;
    this.#behind = null;
    this.#publisherRev = 0;
    this.#deadlineMs = this.#options.platform.clock.now() + CONNECT_TIMEOUT_MS;
    const prefixTopics = [...this.#prefixes].flatMap((prefix) => this.#topicsFor(prefix));
    this.#source = this.#options.platform.subscribe({
      endpoint: next.events,
      topics: prefixTopics.length === 0 ? [] : [NODE_PROGRESS_TOPIC, ...prefixTopics],
      auth: this.#options.auth,
      onMessage: ([topic, body]) => topic && body && this.#onEvent(topic, body),
      // Do not rely on a reconnect, because another cluster may be listening there by then.
      onDisconnected: () => {
        this.#deadlineMs = 0;
        this.#isSameCluster = false;
        if (this.#prefixes.size === 0) this.#disconnect();
      },
    });
  }

  #onEvent(topic: Buffer, body: Buffer): void {
    const decoded = decodeEvent(topic, body);
    if (typeof decoded === 'string') return; // Ignore malformed events.
    const isNodeProgress = decoded.topic === NODE_PROGRESS_TOPIC;
    if (isNodeProgress) this.#onRound(Number(decoded.event['round']));
    if (isNodeProgress || decoded.topic.startsWith(PROGRESS_TOPIC_PREFIX))
      this.#onProgress(decoded.event);
    if (!this.#isSameCluster) return;
    // Progress notifications queue behind a burst of changes, which shows that the node is alive.
    this.#deadlineMs = Math.max(
      this.#deadlineMs,
      this.#options.platform.clock.now() + PROGRESS_TIMEOUT_MS,
    );
    if (this.#options.rawValues) restoreValues(decoded.event, body);
    for (const prefixRange of extractPrefixRanges(decoded, body.length)) {
      if (this.#prefixes.has(prefixRange.prefix)) this.#options.onRange(prefixRange);
    }
  }

  /**
   * Returns the topics for a prefix. They also match progress notifications for longer prefixes.
   */
  #topicsFor(prefix: string): readonly string[] {
    const topics = [batchTopic(prefix), progressTopic(prefix)];
    return this.#isUnbatched ? [...topics, keyTopic(prefix)] : topics;
  }

  #onRound(round: number): void {
    if (this.#round !== null && round !== this.#round + 1) this.#options.onFeedLost?.();
    this.#round = round;
  }

  #onProgress({ rev, every, history, batches }: { readonly [field: string]: unknown }): void {
    const clusterId = this.#options.clusterId();
    this.#isSameCluster = clusterId === null || history === clusterId;
    if (!this.#isSameCluster) {
      this.#deadlineMs = 0;
      return;
    }
    if (typeof rev === 'number') this.#publisherRev = Math.max(this.#publisherRev, rev);
    if (batches !== true && !this.#isUnbatched) {
      this.#isUnbatched = true;
      this.#source?.subscribe([...this.#prefixes].map(keyTopic));
    }
    const everyMs = typeof every === 'number' && every >= 0 ? every : 0;
    this.#dialCount = 0;
    this.feed = { everyMs, isUnreachable: false };
    const intervalMs = this.#round === null ? everyMs : NODE_PROGRESS_MS;
    this.#deadlineMs = this.#options.platform.clock.now() + 3 * intervalMs + PROGRESS_TIMEOUT_MS;
  }
}

/**
 * Returns the next node by ID that has a valid endpoint, or a random one for the first connection.
 */
function pickNextPublisher(
  known: readonly PublisherAddress[],
  previous: PublisherAddress | null,
  random: () => number,
): PublisherAddress | null {
  const usable = known.filter(({ events }) => validateEndpoint(events) === null);
  const sortedById = usable.sort((a, b) => a.id - b.id);
  if (previous === null) return sortedById[Math.floor(random() * sortedById.length)] ?? null;
  return sortedById.find(({ id }) => id > previous.id) ?? sortedById[0] ?? null;
}
