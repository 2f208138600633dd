import { CHANNEL_TOPIC_PREFIX } from '../../../lib/protocol/channels.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { SimSockets, type SocketsContext } from '../../../lib/sim/env/sockets.ts';
import type { Subscribers } from '../../../lib/transport/network.ts';
import type { CheckedContext } from '../context.ts';

/** The SUB sockets of the clients in a run. */
export type EventSubscribers = {
  /** Returns the topics of the client libraries whose subscription has reached the node. */
  topicsAt(node: NodeId): readonly string[];
  /** Returns the topics of the watches that run without a client library. */
  watchedAt(node: NodeId): readonly string[];
  /** Sets the function to call when a subscription reaches the node's current process. */
  onChangeAt(node: NodeId, listener: () => void): void;
  /** Sets the function to call when the subscription of a sync topic reaches that process. */
  onSyncAt(node: NodeId, listener: (topic: string) => void): void;
  /** Returns whether an event would be the first that the node drops for one of its subscribers. */
  isFull(node: NodeId, topic: string): boolean;
  onPublish(node: NodeId, topic: string, body: Uint8Array): void;
};

export type FullSocketsContext = SocketsContext &
  CheckedContext & { readonly subscribers: EventSubscribers };

/** The sockets of a process to whose events clients subscribe. */
export class FullSockets extends SimSockets {
  declare protected readonly sim: FullSocketsContext;
  override readonly subscribers: Subscribers = {
    hasAnyUnder: (prefix) => this.#isSubscribed(prefix),
    onChange: (listener) => {
      this.#listeners.push(listener);
      this.sim.subscribers.onChangeAt(this.id, () => {
        for (const each of this.#listeners) each();
      });
    },
  };
  readonly #listeners: (() => void)[] = [];
  #dropCount = 0;

  constructor(id: NodeId, sim: FullSocketsContext) {
    super(id, sim);
    sim.subscribers.onSyncAt(id, (topic) => this.syncRequests.push(topic));
  }

  #isSubscribed(topic: string): boolean {
    return this.sim.subscribers.topicsAt(this.id).some((start) => topic.startsWith(start));
  }

  override hasSubscriber(topic: string): boolean {
    return super.hasSubscriber(topic) || this.#isSubscribed(topic);
  }

  override listSubscriptions(start: string): readonly string[] {
    const { subscribers } = this.sim;
    const topics = [...subscribers.watchedAt(this.id), ...subscribers.topicsAt(this.id)];
    return [...new Set(topics.filter((topic) => topic.startsWith(start)))];
  }

  override publish(topic: string, body: Uint8Array): void {
    const { checker, subscribers } = this.sim;
    super.publish(topic, body);
    if (subscribers.isFull(this.id, topic)) {
      this.#dropCount += 1;
      if (topic.startsWith(CHANNEL_TOPIC_PREFIX)) checker.coverage.channelQueueFull += 1;
    }
    this.sim.observe(() => {
      checker.forNode(this.id)?.checkPublish(topic, body);
      subscribers.onPublish(this.id, topic, body);
    });
  }

  override offer(topic: string, body: Uint8Array): Promise<boolean> {
    return this.sim.subscribers.isFull(this.id, topic)
      ? Promise.resolve(false)
      : super.offer(topic, body);
  }

  override countDrops(): number {
    return this.#dropCount;
  }
}
