import { restoreValues } from '../../protocol/client/stored-value.ts';
import { decodeEvent, type EventHeader, progressTopic } from '../../protocol/events.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { ConfigError } from '../../util/errors.ts';
import { onAbort } from '../abort.ts';
import type { ClientAuth } from '../cluster/auth.ts';
import { isFatal } from '../error-policy.ts';
import { DONE, type ItemStream, PullStream } from '../item-stream.ts';
import { type EventsOptions, resolveEventsOptions } from '../options.ts';
import type { Platform, Subscription } from '../platform.ts';
import { clientError } from '../request.ts';
import type { Stall, StallReporter } from '../stalls.ts';
import type { PublisherAddress } from './subscriber.ts';

/** An event as docs/events.md describes it, with its topic. */
export type ClusterEvent = { readonly topic: string } & EventHeader & {
    readonly [field: string]: unknown;
  };

/** The events that the nodes publish. Unlike a watch, this stream can miss events. */
export interface EventStream extends ItemStream<ClusterEvent> {
  /** Resolves once the nodes that can be reached have received the subscription. */
  readonly ready: Promise<void>;
}

export type EventsContext = {
  readonly platform: Platform;
  readonly stalls: StallReporter;
  readonly auth: ClientAuth;
  readonly rawValues: boolean;
  readonly clusterId: () => number | null;
  /** Resolves to the nodes' event endpoints. It rejects with a `RaftmqError` if no node replies. */
  readonly publishers: () => Promise<readonly PublisherAddress[]>;
};

/** All topics except those that exist only to serve watches and the dashboard. */
const DEFAULT_TOPICS = ['raft.', 'cluster.', 'peer.', 'node.', 'kv.'];
const MEMBERS_POLL_MS = 2000;
/** The most events to hold for a node that has not confirmed its cluster yet. */
const HELD_MAX = 1000;
const EVENT_OVERHEAD_BYTES = 200;

type BufferedEvent = { readonly event: ClusterEvent; readonly bytes: number };

/** The subscription to one node. */
type NodeFeed = {
  readonly source: Subscription;
  /** Whether the node is in the client's cluster. Null until it says so on this connection. */
  isSameCluster: boolean | null;
  /** Whether the node was accepted although it did not know its cluster ID. */
  isUnproven?: boolean;
  /** Whether the first connection attempt has had any result. */
  isSettled: boolean;
  held: BufferedEvent[];
};

/**
 * Implements `EventStream` by subscribing to every member. An advertised address may lead to
 * another cluster, so each node must first publish a progress notification with the cluster ID.
 */
export class ActiveEventStream extends PullStream<ClusterEvent> implements EventStream {
  readonly ready: Promise<void>;
  readonly #context: EventsContext;
  readonly #topics: readonly string[];
  readonly #bufferBytesMax: number;
  /** Nodes notify a new prefix at once, so this topic is unique to the stream. */
  readonly #probeTopic: string;
  readonly #stall: Stall;
  readonly #feeds = new Map<string, NodeFeed>();
  #buffer: BufferedEvent[] = [];
  #consumedCount = 0;
  #bufferedBytes = 0;
  /** The notice at the end of the buffer that counts the events for which there was no room. */
  #dropped: { count: number } | null = null;
  #end: { readonly reason: unknown } | 'done' | null = null;
  #cancelPoll: (() => void) | null = null;
  readonly #stopListening: (() => void) | null;
  #resolveReady: () => void = () => {};
  #rejectReady: (reason: unknown) => void = () => {};
  /** Resolves when the sockets of the removed feeds have closed. */
  released: Promise<unknown> = Promise.resolve();
  onEnded = (): void => {};

  /** @throws {ConfigError} If a topic or an option is invalid. */
  constructor(context: EventsContext, topics: string | readonly string[], options: EventsOptions) {
    super();
    const { signal, bufferBytes } = resolveEventsOptions(options);
    const list = typeof topics === 'string' ? [topics] : topics;
    if (!Array.isArray(list) || !list.every((topic) => typeof topic === 'string'))
      throw new ConfigError(["topics must be an array of topic prefixes, such as ['raft.leader']"]);
    this.#context = context;
    this.#probeTopic = progressTopic(`\0${context.platform.random()}\0`);
    this.#stall = context.stalls.track('events', 'a stream of events');
    this.#topics = list.length > 0 ? [...list] : DEFAULT_TOPICS;
    this.#bufferBytesMax = bufferBytes;
    this.ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    this.ready.catch(() => {}); // The consumer also receives the error.
    this.#stopListening = signal && onAbort(signal, () => this.close());
    if (signal?.aborted) this.close();
    else this.#followMembers().catch(context.platform.onError);
  }

  get hasEnded(): boolean {
    return this.#end !== null;
  }

  close(): void {
    this.#buffer = [];
    this.#consumedCount = 0;
    const reason = clientError('events', 'CLOSED', 'the stream was closed before it was ready');
    this.#finish('done', reason);
  }

  #finish(end: 'done' | { readonly reason: unknown }, reason: unknown): void {
    this.#end = end;
    this.#cancelPoll?.();
    this.#stopListening?.();
    for (const endpoint of this.#feeds.keys()) this.#removeFeed(endpoint);
    this.#rejectReady(reason);
    this.wake();
    this.onEnded();
  }

  async #followMembers(): Promise<void> {
    try {
      const publishers = await this.#context.publishers();
      if (this.hasEnded) return;
      const endpoints = publishers.map(({ events }) => events);
      for (const known of this.#feeds.keys())
        if (!endpoints.includes(known)) this.#removeFeed(known);
      this.#checkFeeds();
      for (const endpoint of endpoints) this.#addFeed(endpoint);
    } catch (reason) {
      if (this.hasEnded) return;
      if (isFatal(reason)) return this.#finish({ reason }, reason);
      this.#stall.onFailure(reason);
    }
    const { clock, onError } = this.#context.platform;
    this.#cancelPoll = clock.after(
      MEMBERS_POLL_MS,
      () => void this.#followMembers().catch(onError),
    );
  }

  /** The client ports can be reachable while the events ports are not, as through a forwarded port. */
  #checkFeeds(): void {
    const endpoints = [...this.#feeds.keys()].join(', ');
    const isReceiving = [...this.#feeds.values()].some(({ isSameCluster }) => isSameCluster);
    if (isReceiving || endpoints === '') return this.#stall.onProgress();
    const message = `no node sends events at ${endpoints}; open those ports, or set eventEndpoints`;
    this.#stall.onFailure(clientError('events', 'UNREACHABLE', message));
  }

  #addFeed(endpoint: string): void {
    if (this.#feeds.has(endpoint) || validateEndpoint(endpoint) !== null) return;
    const source = this.#context.platform.subscribe({
      endpoint,
      topics: [...this.#topics, this.#probeTopic],
      auth: this.#context.auth,
      onMessage: ([topic, body]) => topic && body && this.#onMessage(feed, topic, body),
      onDisconnected: () => {
        if (feed.isSameCluster !== null) source.subscribe([this.#probeTopic]);
        feed.held = [];
        this.#settle(feed, null);
      },
    });
    const feed: NodeFeed = { source, isSameCluster: null, isSettled: false, held: [] };
    this.#feeds.set(endpoint, feed);
  }

  #removeFeed(endpoint: string): void {
    const closed = this.#feeds.get(endpoint)?.source.close();
    this.released = Promise.all([this.released, closed]).then(() => {});
    this.#feeds.delete(endpoint);
  }

  #settle(feed: NodeFeed, isSameCluster: boolean | null): void {
    feed.isSameCluster = isSameCluster;
    feed.isSettled = true;
    const feeds = [...this.#feeds.values()];
    if (feeds.every((it) => it.isSettled) && feeds.some((it) => it.isSameCluster))
      this.#resolveReady();
  }

  #onMessage(feed: NodeFeed, topic: Buffer, body: Buffer): void {
    const decoded = decodeEvent(topic, body);
    if (typeof decoded === 'string') return; // Ignore malformed events.
    if (decoded.topic === this.#probeTopic) return this.#onProbe(feed, decoded.event['history']);
    // A node that applies writes knows its cluster ID, which may not be the client's.
    if (feed.isUnproven && feed.isSameCluster && /^(?:kv\.|raft\.commit)/.test(decoded.topic)) {
      feed.isSameCluster = null;
      feed.source.subscribe([this.#probeTopic]);
    }
    if (this.#context.rawValues) restoreValues(decoded.event, body);
    const event = { ...decoded.event, topic: decoded.topic };
    const buffered = { event, bytes: body.length + EVENT_OVERHEAD_BYTES };
    if (feed.isSameCluster) this.#push(buffered);
    else if (feed.isSameCluster === null && feed.held.length < HELD_MAX) feed.held.push(buffered);
  }

  #onProbe(feed: NodeFeed, reportedId: unknown): void {
    if (feed.isSameCluster !== null) return;
    const clusterId = this.#context.clusterId();
    // A node that has not reached a leader since it started may not know the cluster ID.
    this.#settle(feed, clusterId === null || reportedId === undefined || reportedId === clusterId);
    feed.isUnproven = clusterId !== null && reportedId === undefined;
    feed.source.unsubscribe([this.#probeTopic]);
    const held = feed.held.splice(0);
    if (feed.isSameCluster) for (const buffered of held) this.#push(buffered);
  }

  #push(buffered: BufferedEvent): void {
    if (this.#bufferedBytes < this.#bufferBytesMax) {
      this.#dropped = null;
      this.#bufferedBytes += buffered.bytes;
      this.#buffer.push(buffered);
    } else if (this.#dropped !== null) this.#dropped.count += 1;
    else {
      const { node, at, seq } = buffered.event;
      const notice = { topic: 'events.dropped', node, at, seq, count: 1 };
      this.#dropped = notice;
      this.#buffer.push({ event: notice, bytes: 0 });
    }
    this.wake();
  }

  protected take(): IteratorResult<ClusterEvent, undefined> | null {
    const next = this.#buffer[this.#consumedCount];
    if (next === undefined) {
      const end = this.#end;
      if (end === null) return null;
      this.#end = 'done';
      if (end === 'done') return DONE;
      throw end.reason;
    }
    this.#consumedCount += 1;
    if (this.#consumedCount * 2 >= this.#buffer.length) {
      this.#buffer.splice(0, this.#consumedCount);
      this.#consumedCount = 0;
    }
    this.#bufferedBytes -= next.bytes;
    return { done: false, value: next.event };
  }
}
