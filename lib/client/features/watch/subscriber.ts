import { blankValues, restoreValues } from '../../../protocol/client/stored-value.ts';
import { isUint } from '../../../protocol/codec.ts';
import {
  batchTopic,
  type DecodedEvent,
  decodeEvent,
  EXACT_PROGRESS_TOPIC_PREFIX,
  exactProgressTopic,
  WATCH_STATUS_TOPIC,
} from '../../../protocol/events.ts';
import { backoffMs } from '../../../util/backoff.ts';
import type { ClientAuth } from '../../platform/auth.ts';
import type { Platform, Subscription } from '../../platform/platform.ts';
import { DetectorClock } from '../../time/detector-clock.ts';
import { type Distances, type PublisherAddress, PublisherChoice } from './publisher-choice.ts';
import {
  emptyRangeAt,
  extractPrefixRanges,
  type PrefixRange,
  type RevisionRange,
} from './revision-range.ts';
import { DEFAULT_FEED, type FeedStatus } from './watch-state.ts';

/** An event on `WATCH_STATUS_TOPIC`. Its fields have not been validated. */
export type WatchStatus = DecodedEvent['event'];

export type EventSubscriberOptions = {
  readonly platform: Platform;
  readonly auth: ClientAuth;
  /** Whether changes carry their values undecoded. */
  readonly rawValues?: boolean;
  /** Resolves to the nodes' event endpoints, or to an empty list if the cluster is unreachable. */
  readonly publishers: () => Promise<readonly PublisherAddress[]>;
  readonly distances?: Distances | undefined;
  readonly onRange: (prefixRange: PrefixRange) => void;
  /** Called for each status of the node, with a range that applies to every prefix. */
  readonly onStatus?: (status: WatchStatus, range: RevisionRange) => void;
  /** Called for each new connection, once `send` can use it. */
  readonly onConnected?: () => void;
  /** Called when the subscriber leaves a node, or finds that the node has dropped events. */
  readonly onFeedLost?: () => void;
  /** Returns the ID of the watched cluster. If it is null, events from any cluster are accepted. */
  readonly clusterId: () => number | null;
};

/** The subscriber switches nodes when progress notifications are overdue by this long. */
const PROGRESS_TIMEOUT_MS = 700;
/** The time allowed for connecting and receiving the first progress notification. */
const CONNECT_TIMEOUT_MS = 2000;
const FAR_TIMEOUT_MS = 3 * CONNECT_TIMEOUT_MS;
/**
 * The subscriber switches nodes when its node has not reached a known revision within this time.
 */
const LAG_TIMEOUT_MS = 1000;
/** The interval between connection attempts. */
const REDIAL_MS = { min: 250, max: 4000 };
/** After this many failed attempts in a row, the interval doubles. */
const QUICK_DIALS_MAX = 5;
/** A longer time between two checks means that this process was busy or paused. */
const CHECK_GAP_MS_MAX = 400;
/** The subscriber switches nodes after this long without a status. */
const NODE_TIMEOUT_MS = 1000;

/**
 * Receives events from one healthy node for all watches of a client. Watches fetch any changes that
 * are lost during a switch of nodes.
 *
 * The connection outlives the last watch, without any subscription, so that the next watch does not
 * have to wait for a new one.
 */
export class EventSubscriber {
  readonly #options: EventSubscriberOptions;
  readonly #choice: PublisherChoice;
  readonly #prefixes = new Set<string>();
  #source: Subscription | null = null;
  publisher: PublisherAddress | null = null;
  feed: FeedStatus = DEFAULT_FEED;
  /** Whether the node has confirmed the cluster ID. Until it has, its events are ignored. */
  #isSameCluster = false;
  /** The round of the last status, or null if none has arrived. */
  #round: number | null = null;
  /** The number of connection attempts since the last progress notification. */
  #dialCount = 0;
  readonly #checks: DetectorClock;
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
    this.#checks = new DetectorClock(CHECK_GAP_MS_MAX, options.platform.clock.now());
    this.#choice = new PublisherChoice(options.platform.random, options.distances);
  }

  subscribe(prefix: string): void {
    if (this.#prefixes.has(prefix)) return;
    if (this.#prefixes.size === 0) this.#resume();
    this.#prefixes.add(prefix);
    this.#source?.subscribe(topicsFor(prefix));
  }

  unsubscribe(prefix: string): void {
    if (!this.#prefixes.delete(prefix)) return;
    this.#source?.unsubscribe(topicsFor(prefix));
    if (this.#prefixes.size > 0) return;
    this.#source?.unsubscribe([WATCH_STATUS_TOPIC]);
    if (this.#deadlineMs === 0) this.#disconnect();
  }

  /** Sends a request in the form of a subscription. It is lost if there is no connection. */
  send(requestTopic: string): void {
    this.#source?.subscribe([requestTopic]);
    this.#source?.unsubscribe([requestTopic]);
  }

  #resume(): void {
    this.#source?.subscribe([WATCH_STATUS_TOPIC]);
    this.#round = null;
    this.#behind = null;
    const timeoutMs = this.#isSameCluster ? NODE_TIMEOUT_MS : CONNECT_TIMEOUT_MS;
    this.#deadlineMs = this.#options.platform.clock.now() + timeoutMs;
  }

  /** Records a revision that some node reported in its status. */
  observeClusterRev(rev: number, nowMs: number): void {
    if (rev > this.#publisherRev) this.#behind ??= { rev, atMs: nowMs };
  }

  /** Switches to another node if this one is unresponsive, lagging or far. Call it periodically. */
  checkPublisher(nowMs: number): void {
    this.#checks.tick(nowMs);
    const wasPaused = this.#checks.wasBlocked && this.#source !== null;
    if (this.#prefixes.size === 0 || this.#isDialling || wasPaused) return;
    if (this.#behind && this.#behind.rev <= this.#publisherRev) this.#behind = null;
    const isBehind = this.#behind !== null && nowMs - this.#behind.atMs >= LAG_TIMEOUT_MS;
    const isFar =
      this.#isSameCluster && this.publisher && this.#choice.shouldLeave(this.publisher, nowMs);
    const shouldSwitch = this.#source === null || nowMs >= this.#deadlineMs || isBehind || isFar;
    const intervalMs = backoffMs(Math.max(1, this.#dialCount + 1 - QUICK_DIALS_MAX), REDIAL_MS);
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
    this.#round = null;
    this.#options.onFeedLost?.();
  }

  async #dial(nowMs: number): Promise<void> {
    this.#isDialling = true;
    this.#dialledAtMs = nowMs;
    this.feed = { everyMs: 0, isUnreachable: this.#dialCount > 0 };
    const previous = this.publisher;
    this.#disconnect();
    const next = this.#choice.pick(await this.#options.publishers(), previous, this.#dialCount > 0);
    this.#isDialling = false;
    if (next === null || this.#isClosed) return;
    this.publisher = next;
    this.#dialCount += 1;
    this.#behind = null;
    this.#publisherRev = 0;
    // If every node takes longer, they may all be far away, so later attempts get more time.
    const timeoutMs = this.#dialCount > QUICK_DIALS_MAX ? FAR_TIMEOUT_MS : CONNECT_TIMEOUT_MS;
    this.#deadlineMs = this.#options.platform.clock.now() + timeoutMs;
    const topics = [...this.#prefixes].flatMap(topicsFor);
    this.#source = this.#options.platform.subscribe({
      endpoint: next.events,
      topics: topics.length === 0 ? [] : [WATCH_STATUS_TOPIC, ...topics],
      auth: this.#options.auth,
      onMessage: ([topic, body]) => topic && body && this.#onEvent(topic, body),
      onUp: () => this.#options.onConnected?.(),
      // Do not rely on a reconnect, because another cluster may be listening there by then.
      onDisconnected: () => {
        this.#deadlineMs = 0;
        this.#isSameCluster = false;
        if (this.#prefixes.size === 0) this.#disconnect();
      },
    });
  }

  #onEvent(topic: Buffer, body: Buffer): void {
    const decoded = decodeEvent(topic, this.#options.rawValues ? blankValues(body) : body);
    if (typeof decoded === 'string') return; // Ignore malformed events.
    if (decoded.topic === WATCH_STATUS_TOPIC) this.#onStatus(decoded.event);
    else if (decoded.topic.startsWith(EXACT_PROGRESS_TOPIC_PREFIX)) this.#onProgress(decoded.event);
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

  #onStatus(event: WatchStatus): void {
    const { rev, notified } = event;
    const round = Number(event['round']);
    const isConsecutive = this.#round !== null && round === this.#round + 1;
    if (this.#round !== null && !isConsecutive) this.#options.onFeedLost?.();
    this.#round = round;
    if (!this.#onProgress(event)) return;
    // No notification is repeated, so after a possible loss every watch must reach `rev` by itself.
    const expectedRev = isConsecutive ? notified : rev;
    if (isUint(expectedRev)) this.#options.onStatus?.(event, emptyRangeAt(expectedRev));
  }

  /** Returns whether the node belongs to the watched cluster. */
  #onProgress({ rev, every, history }: DecodedEvent['event']): boolean {
    const clusterId = this.#options.clusterId();
    this.#isSameCluster = clusterId === null || history === clusterId;
    if (!this.#isSameCluster) {
      this.#deadlineMs = 0;
      return false;
    }
    if (typeof rev === 'number') this.#publisherRev = Math.max(this.#publisherRev, rev);
    const everyMs = typeof every === 'number' && every >= 0 ? every : 0;
    this.#dialCount = 0;
    this.feed = { everyMs, isUnreachable: false };
    this.#deadlineMs = this.#options.platform.clock.now() + NODE_TIMEOUT_MS;
    return true;
  }
}

function topicsFor(prefix: string): readonly string[] {
  return [batchTopic(prefix), exactProgressTopic(prefix)];
}
