import {
  CHANNEL_TOPIC_PREFIX,
  type ChannelEvent,
  channelTopic,
  decodeChannelEvent,
  parseSyncTopic,
  syncTopic,
} from '../../protocol/channels.ts';
import { scanArray } from '../../protocol/msgpack/scan.ts';
import type { Span } from '../../protocol/msgpack/span.ts';
import type { Subscription } from '../platform.ts';
import type { ChannelContext } from './context.ts';

const MEMBERS_TOPIC = 'raft.members';
/** A restarted node holds its messages back for longer than this. */
const RECONNECT_MS_MAX = 200;
/**
 * A node that owes an answer counts as unavailable after this many checks without any. Counting
 * checks instead of time keeps a blocked event loop from using up the wait.
 */
const SILENT_CHECKS_MAX = 3;
/** Stands for the node itself in a sync request. No channel has this name. */
const NODE = '';

export type FeedListener = {
  /** Returns the subscribed channels. */
  readonly channels: () => Iterable<string>;
  readonly onEvent: (feed: NodeFeed, channel: string, event: ChannelEvent) => void;
  /** @param wasConfirmed Whether the node has delivered events until now. */
  readonly onUnavailable: (feed: NodeFeed, wasConfirmed: boolean) => void;
  readonly onMembersChanged: () => void;
};

/**
 * The subscription to the channels of one node. Sync requests verify the node's cluster, confirm each
 * subscription, and reveal dropped events that no message follows. An idle feed causes no traffic.
 */
export class NodeFeed {
  /** The node's ID, while it is connected and confirmed to be in the client's cluster. */
  nodeId: number | null = null;
  /** Whether the node is down, silent or in another cluster, so that `ready` does not wait for it. */
  isUnavailable = false;
  /** The nodes to which this one was connected at its last answer. */
  peers: readonly unknown[] = [];
  readonly #context: ChannelContext;
  readonly #listener: FeedListener;
  readonly #source: Subscription;
  readonly #noncePrefix: string;
  #nonceCount = 0;
  /** The topic of the unanswered sync request for each channel. */
  readonly #requests = new Map<string, string>();
  #isUp = false;
  /** The confirmed process. It is kept after a disconnect, because its last events may follow. */
  #boot: number | null = null;
  /** The node's count of drops when the channels were last synced on this connection. */
  #drops: number | null = null;
  #hasNewEvents = false;
  #silentChecks = 0;

  constructor(context: ChannelContext, endpoint: string, listener: FeedListener) {
    const { platform, auth } = context;
    this.#context = context;
    this.#listener = listener;
    this.#noncePrefix = Math.floor(platform.random() * 2 ** 52).toString(36);
    this.#source = platform.subscribe({
      endpoint,
      auth,
      topics: [MEMBERS_TOPIC, ...[...listener.channels()].map(channelTopic)],
      reconnectMsMax: RECONNECT_MS_MAX,
      onMessage: ([topic, body]) => topic && body && this.#onMessage(topic.toString(), body),
      onUp: () => {
        this.#isUp = true;
        this.#sync(NODE);
      },
      onDisconnected: () => this.#onDisconnected(),
    });
  }

  subscribe(channel: string): void {
    this.#source.subscribe([channelTopic(channel)]);
    if (this.nodeId !== null) this.#sync(channel);
  }

  unsubscribe(channel: string): void {
    this.#source.unsubscribe([channelTopic(channel)]);
    this.#endRequest(channel);
  }

  /**
   * Call it periodically. A node drops events only behind a full queue of others, so a feed that has
   * received nothing has lost nothing. The answer itself may be dropped, and is then requested again.
   *
   * @param needsPeers Set it to update `peers`.
   */
  check(needsPeers: boolean): void {
    if (this.nodeId === null || this.#requests.size > 0) this.#silentChecks += 1;
    if (this.#silentChecks >= SILENT_CHECKS_MAX) this.isUnavailable = true;
    if (!this.#isUp || !(needsPeers || this.#hasNewEvents || this.#requests.has(NODE))) return;
    this.#hasNewEvents = false;
    this.#sync(NODE);
  }

  close(): Promise<void> {
    return this.#source.close();
  }

  /** Subscriptions reach the node in order, so the answer also confirms the earlier ones. */
  #sync(channel: string): void {
    this.#endRequest(channel);
    this.#nonceCount += 1;
    const topic = syncTopic(`${this.#noncePrefix}-${this.#nonceCount}`, channel);
    this.#requests.set(channel, topic);
    this.#source.subscribe([topic]);
  }

  #endRequest(channel: string): void {
    const topic = this.#requests.get(channel);
    if (topic !== undefined) this.#source.unsubscribe([topic]);
    this.#requests.delete(channel);
  }

  #onDisconnected(): void {
    this.#isUp = false;
    for (const channel of this.#requests.keys()) this.#endRequest(channel);
    this.#becomeUnavailable();
  }

  #becomeUnavailable(): void {
    const wasConfirmed = this.nodeId !== null;
    if (this.isUnavailable && !wasConfirmed) return;
    this.nodeId = null;
    this.peers = [];
    this.#drops = null;
    this.isUnavailable = true;
    this.#listener.onUnavailable(this, wasConfirmed);
  }

  #onMessage(topic: string, body: Buffer): void {
    if (topic === MEMBERS_TOPIC) {
      this.#hasNewEvents = true;
      return this.#listener.onMembersChanged();
    }
    const isMessage = topic.startsWith(CHANNEL_TOPIC_PREFIX);
    const channel = isMessage
      ? topic.slice(CHANNEL_TOPIC_PREFIX.length, -1)
      : parseSyncTopic(topic);
    // The `after` of the next event reveals a malformed one as a gap.
    const event = decodeChannelEvent(body);
    if (channel === null || event === null) return;
    if (!isMessage) {
      if (this.#requests.get(channel) !== topic) return;
      this.#endRequest(channel);
      if (channel === NODE) return this.#onNodeSynced(event);
    }
    this.#hasNewEvents = true;
    if (event.boot !== this.#boot) return;
    if (this.nodeId !== null) this.#onHeard();
    this.#listener.onEvent(this, channel, event);
  }

  #onHeard(): void {
    this.#silentChecks = 0;
    this.isUnavailable = false;
  }

  #onNodeSynced({ node, boot, drops, history, peers }: ChannelEvent): void {
    const { clusterId } = this.#context.nodes.cluster;
    if (clusterId !== null && history !== clusterId) {
      // A new member may not have learned the cluster ID yet, so the next check asks again.
      this.#hasNewEvents = true;
      this.#boot = null;
      if (history !== null || this.nodeId !== null) this.#becomeUnavailable();
      return;
    }
    const isUnchanged = boot === this.#boot && drops === this.#drops;
    const list = peers && scanArray(peers, peers.length);
    this.peers = Array.isArray(list) ? list.map((id: Span) => id.readUint()) : [];
    this.nodeId = node;
    this.#onHeard();
    this.#boot = boot;
    this.#drops = drops;
    if (!isUnchanged) for (const channel of this.#listener.channels()) this.#sync(channel);
  }
}
