import { splitMaps } from '../../lib/protocol/client/multi-request.ts';
import { decodeReply } from '../../lib/protocol/client/request.ts';
import type {
  ClientMessage,
  ClientRoute,
  LinkEvent,
  Network,
  PeerEndpoints,
} from '../../lib/transport/network.ts';
import { AsyncQueue } from '../../lib/transport/receive.ts';

export type SentMessage = { readonly to: number; readonly frames: readonly Uint8Array[] };

/** An in-memory network. It records outgoing messages, and the test pushes incoming ones. */
export class FakeNetwork implements Network {
  readonly fromPeers = new AsyncQueue<readonly Buffer[]>();
  readonly fromClients = new AsyncQueue<ClientMessage>();
  readonly heartbeats = new AsyncQueue<readonly Buffer[]>();
  readonly links = new AsyncQueue<LinkEvent>();
  readonly syncRequests = new AsyncQueue<string>();
  readonly peerMessages: SentMessage[] = [];
  readonly replies: { readonly client: ClientRoute; readonly frames: readonly Uint8Array[] }[] = [];
  readonly published: { readonly topic: string; readonly body: Uint8Array }[] = [];
  /** A client is slow once it has this many bytes in `replies`. */
  unreadBytesMax = Number.POSITIVE_INFINITY;
  resultBytesMax = Number.POSITIVE_INFINITY;
  readonly unreachable = new Set<number>();
  /** The topic prefix that counts as subscribed: '' for every topic, or null for none. */
  subscribedPrefix: string | null = '';
  /** The subscriptions that `listSubscriptions` selects from. */
  subscriptions: readonly string[] = [];

  /** The topics of which a subscriber's queue is full, until an event is dropped for it. */
  readonly fullTopics = new Set<string>();
  #dropCount = 0;

  readonly peers: PeerEndpoints[] = [];

  setPeers(peers: readonly PeerEndpoints[]): readonly string[] {
    this.peers.splice(0, this.peers.length, ...peers);
    return [];
  }

  toPeer(to: number, frames: readonly Uint8Array[]): boolean {
    if (this.unreachable.has(to)) return false;
    this.peerMessages.push({ to, frames });
    return true;
  }

  toClient(client: ClientRoute, frames: readonly Uint8Array[]): void {
    this.replies.push({ client, frames: [...frames] });
  }

  isSlowClient = (client: ClientRoute, unsentBytes: number, resultBytes = 0): boolean => {
    if (resultBytes > this.resultBytesMax) return true;
    if (this.unreadBytesMax === Number.POSITIVE_INFINITY) return false;
    const unread = this.replies.filter((sent) => sent.client.route.equals(client.route));
    const frames = unread.flatMap((sent) => sent.frames);
    return frames.reduce((sum, { length }) => sum + length, unsentBytes) >= this.unreadBytesMax;
  };

  hasSubscriber(topic: string): boolean {
    return this.subscribedPrefix !== null && topic.startsWith(this.subscribedPrefix);
  }

  hasSubscriberUnder(prefix: string): boolean {
    const { subscribedPrefix } = this;
    return (
      subscribedPrefix !== null &&
      (subscribedPrefix.startsWith(prefix) || prefix.startsWith(subscribedPrefix))
    );
  }

  listSubscriptions(start: string): readonly string[] {
    return this.subscriptions.filter((prefix) => prefix.startsWith(start));
  }

  publish(topic: string, body: Uint8Array): void {
    if (this.fullTopics.delete(topic)) this.#dropCount += 1;
    this.published.push({ topic, body });
  }

  async offer(topic: string, body: Uint8Array): Promise<boolean> {
    if (this.fullTopics.has(topic)) return false;
    this.publish(topic, body);
    return true;
  }

  countDrops(): number {
    return this.#dropCount;
  }

  async close(): Promise<void> {
    this.syncRequests.end();
    for (const queue of [this.fromPeers, this.fromClients, this.heartbeats, this.links])
      queue.end();
  }

  /** Returns the decoded replies sent since the last call. */
  takeReplies(): unknown[] {
    const sent = this.replies.splice(0);
    return sent.flatMap(({ frames }) =>
      frames.flatMap(splitMaps).map((frame) => {
        const decoded = decodeReply(frame);
        return typeof decoded === 'string' ? decoded : { id: decoded.id, ...decoded.reply };
      }),
    );
  }
}
