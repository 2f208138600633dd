import { decodeEvent, progressTopic } from '../../../protocol/events.ts';
import { clientClosed } from '../../common/closure.ts';
import type { EventsOptions } from '../../common/options.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { MemberFeeds } from '../feeds/member-feeds.ts';
import { NodeFeed } from '../feeds/node-feed.ts';
import { ActiveEventStream, type EventStream } from './events.ts';

/** The most events to hold for a node that has not confirmed its cluster yet. */
const HELD_MAX = 1000;

/** Connects a client's streams of events to every member. A flood of events cannot delay channels, which have other sockets. */
export class EventFeeds extends MemberFeeds<EventFeed> {
  /** The number of streams that have been opened. */
  openedCount = 0;
  readonly #streams = new Set<ActiveEventStream>();
  /** The streams that are not ready, each with the `openedCount` that includes it. */
  readonly #unready = new Map<ActiveEventStream, number>();
  #isClosed = false;

  constructor(coordinator: Coordinator) {
    super(coordinator, 'events', 'a stream of events');
  }

  /** @throws {ConfigError} If a topic or an option is invalid. */
  open(topics: string | readonly string[], options: EventsOptions): EventStream {
    const { settings, closure } = this.coordinator;
    const stream = new ActiveEventStream(topics, options, settings.rawValues);
    if (this.#isClosed) stream.fail(clientClosed('events', closure));
    if (!stream.hasEnded) this.#add(stream);
    return stream;
  }

  override async close(): Promise<void> {
    this.#isClosed = true;
    if (this.openedCount > 0) await super.close();
  }

  #add(stream: ActiveEventStream): void {
    this.openedCount += 1;
    this.#streams.add(stream);
    this.#unready.set(stream, this.openedCount);
    for (const feed of this.feeds.values()) feed.subscribe(stream.topics);
    stream.onEnded = () => {
      this.#streams.delete(stream);
      this.#unready.delete(stream);
      for (const feed of this.feeds.values())
        for (const topic of stream.topics) feed.removeTopic(topic);
    };
    this.start();
  }

  deliver(topic: string, body: Buffer): void {
    for (const stream of this.#streams) stream.offer(topic, body);
  }

  checkReady(): void {
    const available = [...this.feeds.values()].filter((it) => !it.isUnavailable);
    for (const [stream, count] of this.#unready) {
      if (available.length === 0 || available.some((it) => it.confirmedCount < count)) return;
      this.#unready.delete(stream);
      stream.resolveReady();
    }
  }

  protected get isIdle(): boolean {
    return this.#streams.size === 0;
  }

  protected createFeed(endpoint: string): EventFeed {
    const feed = new EventFeed(this.coordinator, endpoint, this);
    for (const { topics } of this.#streams) feed.subscribe(topics);
    return feed;
  }

  protected listStreams(): Iterable<ActiveEventStream> {
    return this.#streams;
  }

  protected onUnreachable(reason: unknown): void {
    for (const stream of this.#unready.keys()) stream.rejectReady(reason);
  }
}

/**
 * The events of one node. The probe watches a unique prefix. A node
 * notifies a new prefix at once, and repeats that until the probe ends.
 */
class EventFeed extends NodeFeed {
  /** The number of streams whose subscriptions have reached the node. */
  confirmedCount = 0;
  readonly #owner: EventFeeds;
  #probe: { readonly topic: string; readonly openedCount: number } | null = null;
  /** Whether the node was accepted although it did not know its cluster ID. */
  #isUnproven = false;
  /** The events that wait for the node's cluster ID, or null if they need not wait. */
  #held: [topic: string, body: Buffer][] | null = [];

  constructor(coordinator: Coordinator, endpoint: string, owner: EventFeeds) {
    super(coordinator, endpoint);
    this.#owner = owner;
  }

  subscribe(topics: readonly string[]): void {
    for (const topic of topics) this.addTopic(topic);
    if (this.isUp) this.probe();
  }

  protected get isWaiting(): boolean {
    return this.#probe !== null;
  }

  protected get needsProbe(): boolean {
    return this.isConfirmed && this.confirmedCount < this.#owner.openedCount;
  }

  protected probe(): void {
    if (this.#probe !== null) return;
    const topic = progressTopic(`\0${this.createNonce()}\0`);
    this.#probe = { topic, openedCount: this.#owner.openedCount };
    this.addTopic(topic);
  }

  protected onLost(): void {
    this.#endProbe();
    // A node that is still connected is in another cluster.
    this.#held = this.isUp ? null : [];
    this.#owner.checkReady();
  }

  protected onEvent(topic: string, body: Buffer): void {
    // The answer is delivered too, or a subscriber to all topics would find a gap in `seq`.
    if (topic === this.#probe?.topic) this.#onAnswer(topic, body, this.#probe.openedCount);
    // A node that applies writes knows its cluster ID, which may not be the client's.
    if (this.#isUnproven && this.isConfirmed && /^(?:kv\.|raft\.commit)/.test(topic)) {
      this.#held ??= [];
      this.probe();
    }
    if (this.#held === null && this.isConfirmed) this.#owner.deliver(topic, body);
    else if (this.#held && this.#held.length < HELD_MAX) this.#held.push([topic, body]);
  }

  #onAnswer(topic: string, body: Buffer, openedCount: number): void {
    const decoded = decodeEvent(Buffer.from(topic), body);
    if (typeof decoded === 'string') return;
    const { history, node } = decoded.event;
    const { clusterId } = this.coordinator.nodes.cluster;
    // A node that has not reached a leader since it started may not know the cluster ID.
    this.#isUnproven = clusterId !== null && history === undefined;
    if (clusterId !== null && !this.#isUnproven && history !== clusterId) return this.lose();
    if (!this.isConfirmed && !this.claimNode(Number(node))) return;
    this.nodeId = Number(node);
    this.#endProbe();
    this.confirm();
    this.confirmedCount = openedCount;
    for (const event of this.#held ?? []) this.#owner.deliver(...event);
    this.#held = null;
    this.#owner.checkReady();
    if (this.needsProbe) this.probe();
  }

  #endProbe(): void {
    if (this.#probe !== null) this.removeTopic(this.#probe.topic);
    this.#probe = null;
  }
}
