import { BUNDLE_TOPIC_PREFIX, type BundledMessages } from '../../../protocol/bundles.ts';
import {
  CHANNEL_TOPIC_PREFIX,
  type ChannelEvent,
  channelTopic,
  decodeChannelEvent,
  PULSE_TOPIC,
  parseSyncTopic,
  syncTopic,
} from '../../../protocol/channels.ts';
import { scanArray } from '../../../protocol/msgpack/scan.ts';
import type { Span } from '../../../protocol/msgpack/span.ts';
import { presenceQuery } from '../../../protocol/presence.ts';
import type { Coordinator } from '../../requests/coordinator.ts';
import { waitAtMost } from '../../time/clock.ts';
import { NodeFeed } from '../feeds/node-feed.ts';
import { Bundle } from './bundle.ts';

/**
 * The number of channels that a feed receives on their own topics, which suit a broadcast best. The
 * others share a bundle, because each topic adds to the cost of every disconnect at the node.
 */
export const DIRECT_CHANNELS_MAX = 4;
/** Stands for the node itself in a sync request. No channel has this name. */
const NODE = '';
const PRESENCE_ANSWER_MS = 1000;
/** The time that other clients get to connect too, because a new connection may mean a restart of the node. */
const PRESENCE_RECONNECT_MS = 1000;

export type FeedListener = {
  /** Whether `peers` must be kept up to date. */
  readonly needsPeers: boolean;
  /** Returns the subscribed channels. */
  channels(): Iterable<string>;
  onEvent(feed: NodeChannelFeed, channel: string, event: ChannelEvent): void;
  /** Called when the node has added a channel to the bundle. */
  onBundled(feed: NodeChannelFeed, channel: string): void;
  onBundledMessages(feed: NodeChannelFeed, messages: BundledMessages): void;
  onGap(channel: string): void;
  /** @param wasConfirmed Whether the node has delivered events until now. */
  onUnavailable(feed: NodeChannelFeed, wasConfirmed: boolean): void;
};

/**
 * The subscription to the channels of one node. Sync requests verify the node's cluster, confirm each
 * subscription, and reveal dropped events that no message follows.
 */
export class NodeChannelFeed extends NodeFeed {
  /** The nodes to which this one was connected at its last answer. */
  peers: readonly unknown[] = [];
  readonly #listener: FeedListener;
  readonly #direct = new Set<string>();
  /** The topic of the unanswered sync request for each channel. */
  readonly #requests = new Map<string, string>();
  /** The topics of the unanswered probes. They all stay open, because an answer may only be slow. */
  readonly #probes: string[] = [];
  /** The callbacks of the unanswered presence queries, by topic. */
  readonly #queries = new Map<string, (event: ChannelEvent) => void>();
  #confirmedAtMs = 0;
  #bundle: Bundle | null = null;
  /** The confirmed process. It is kept after a disconnect, because its last events may follow. */
  #boot: number | null = null;
  /** The node's count of drops when the channels were last synced. */
  #drops: number | null = null;
  #hasNewEvents = false;

  constructor(coordinator: Coordinator, endpoint: string, listener: FeedListener) {
    super(coordinator, endpoint);
    this.#listener = listener;
  }

  /** An unconfirmed feed keeps nothing, and asks for all channels when its node answers. */
  subscribe(channel: string): void {
    if (!this.isConfirmed) return;
    if (!this.#direct.has(channel)) {
      if (this.#direct.size >= DIRECT_CHANNELS_MAX) {
        this.#bundle ??= this.#openBundle();
        return this.#bundle.add(channel);
      }
      this.#direct.add(channel);
      this.addTopic(channelTopic(channel));
    }
    this.#sync(channel);
  }

  unsubscribe(channel: string): void {
    if (!this.#direct.delete(channel)) return this.#bundle?.remove(channel);
    this.removeTopic(channelTopic(channel));
    this.#endRequest(channel);
  }

  /** Resolves to whether `id` may be connected to the node, or to null if the node gives no usable answer. */
  async queryPresence(id: string): Promise<boolean | null> {
    if (!this.isConfirmed) return null;
    const { clock } = this.coordinator.platform;
    const askedAtMs = clock.now();
    const topic = this.#request(presenceQuery(id));
    let answer = null as ChannelEvent | null;
    const answered = new Promise<ChannelEvent>((resolve) => this.#queries.set(topic, resolve));
    await waitAtMost(
      clock,
      PRESENCE_ANSWER_MS,
      answered.then((event) => (answer = event)),
    );
    this.#queries.delete(topic);
    this.removeTopic(topic);
    if (answer === null || !this.isConfirmed) return null;
    if (answer.present !== 0) return true;
    return askedAtMs - this.#confirmedAtMs < PRESENCE_RECONNECT_MS ? null : false;
  }

  protected get isWaiting(): boolean {
    return this.#probes.length > 0 || this.#requests.size > 0 || this.#bundle?.isWaiting === true;
  }

  /**
   * A node drops events only behind a full queue of others, so a feed that has received nothing has
   * lost nothing. The answer itself may be dropped, and is then requested again.
   */
  protected get needsProbe(): boolean {
    return this.#hasNewEvents || this.isWaiting || !this.isConfirmed || this.#listener.needsPeers;
  }

  protected probe(): void {
    this.#hasNewEvents = false;
    this.#bundle?.probe();
    this.#probes.push(this.#request(NODE));
  }

  protected onLost(wasConfirmed: boolean): void {
    for (const topic of this.#probes.splice(0)) this.removeTopic(topic);
    for (const channel of this.#requests.keys()) this.#endRequest(channel);
    this.#bundle?.close();
    this.#bundle = null;
    this.peers = [];
    this.#listener.onUnavailable(this, wasConfirmed);
  }

  protected override onPulse({ drops }: Readonly<Record<string, unknown>>): void {
    if (drops !== this.#drops) this.#hasNewEvents = true;
  }

  protected onEvent(topic: string, body: Buffer): void {
    if (topic === PULSE_TOPIC) return;
    if (topic.startsWith(BUNDLE_TOPIC_PREFIX)) {
      if (this.#bundle?.onEvent(topic, body)) this.#hasNewEvents = true;
      return;
    }
    const isMessage = topic.startsWith(CHANNEL_TOPIC_PREFIX);
    const channel = isMessage
      ? topic.slice(CHANNEL_TOPIC_PREFIX.length, -1)
      : parseSyncTopic(topic);
    if (channel !== NODE) this.#hasNewEvents = true;
    // The `after` of the next event reveals a malformed one as a gap.
    const event = decodeChannelEvent(body);
    if (channel === null || event === null) return;
    if (channel === NODE) return this.#onAnswer(topic, event);
    if (!isMessage) this.#queries.get(topic)?.(event);
    if (isMessage ? !this.#direct.has(channel) : this.#requests.get(channel) !== topic) return;
    if (!isMessage) this.#endRequest(channel);
    if (event.boot === this.#boot) this.#listener.onEvent(this, channel, event);
  }

  #openBundle(): Bundle {
    return new Bundle(this.coordinator.platform, this, {
      onAdded: (channel) => this.#listener.onBundled(this, channel),
      onMessages: (messages) => this.#listener.onBundledMessages(this, messages),
      onGap: (channel) => this.#listener.onGap(channel),
      onForgotten: () => this.lose(),
    });
  }

  #sync(channel: string): void {
    this.#endRequest(channel);
    this.#requests.set(channel, this.#request(channel));
  }

  /** Subscriptions reach the node in order, so the answer also confirms the earlier ones. */
  #request(channel: string): string {
    const topic = syncTopic(this.createNonce(), channel);
    this.addTopic(topic);
    return topic;
  }

  #endRequest(channel: string): void {
    const topic = this.#requests.get(channel);
    if (topic !== undefined) this.removeTopic(topic);
    this.#requests.delete(channel);
  }

  #onAnswer(topic: string, event: ChannelEvent): void {
    const answered = this.#probes.splice(0, this.#probes.indexOf(topic) + 1);
    if (answered.length === 0) return;
    for (const probe of answered) this.removeTopic(probe);
    if (this.isConfirmed && event.boot !== this.#boot) this.lose();
    const { clusterId } = this.coordinator.nodes.cluster;
    if (clusterId === null || event.history === clusterId) return this.#onNodeSynced(event);
    this.#boot = null;
    // A new member may not have learned the cluster ID yet, so the next check asks again.
    if (event.history !== null || this.isConfirmed) this.lose();
  }

  #onNodeSynced({ node, boot, drops, peers }: ChannelEvent): void {
    const [isNew, hasDropped] = [!this.isConfirmed, drops !== this.#drops];
    if (isNew && !this.claimNode(node)) return;
    const list = peers && scanArray(peers, peers.length);
    this.peers = Array.isArray(list) ? list.map((id: Span) => id.readUint()) : [];
    this.nodeId = node;
    this.#boot = boot;
    this.#drops = drops;
    if (isNew) this.#confirmedAtMs = this.coordinator.platform.clock.now();
    this.confirm();
    if (isNew) for (const channel of this.#listener.channels()) this.subscribe(channel);
    else if (hasDropped) for (const channel of this.#direct) this.#sync(channel);
  }
}
