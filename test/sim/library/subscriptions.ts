import type { Subscription, SubscriptionOptions } from '../../../lib/client/platform/platform.ts';
import { SYNC_TOPIC_PREFIX } from '../../../lib/protocol/channels.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { ClientLink, type LinkOwner } from './link.ts';

/** The size of a subscriber's queue. As by a PUB socket, further events are dropped until it is half empty. */
const QUEUE_MAX = 32;

/** The SUB sockets of all client libraries in a run. */
export class Subscriptions {
  readonly #byNode = new Map<NodeId, Set<SimSubscription>>();
  readonly #listeners = new Map<NodeId, () => void>();
  readonly #syncListeners = new Map<NodeId, (topic: string) => void>();

  open(owner: LinkOwner, name: string, node: NodeId, options: SubscriptionOptions): Subscription {
    const open = this.#byNode.get(node) ?? new Set();
    const subscription: SimSubscription = new SimSubscription(owner, name, node, options, {
      onSync: (topic) => this.#syncListeners.get(node)?.(topic),
      onReachedNode: () => this.notifyNode(node),
      onClosed: () => open.delete(subscription),
    });
    this.#byNode.set(node, open.add(subscription));
    return subscription;
  }

  /** Sets the function to call when a subscription reaches the node's current process. */
  onChangeAt(node: NodeId, listener: () => void): void {
    this.#listeners.set(node, listener);
  }

  /** Sets the function to call when the subscription of a sync topic reaches that process. */
  onSyncAt(node: NodeId, listener: (topic: string) => void): void {
    this.#syncListeners.set(node, listener);
  }

  /** Returns whether an event would be the first that the node drops for one of its subscribers. */
  isFull(node: NodeId, topic: string): boolean {
    return [...(this.#byNode.get(node) ?? [])].some((it) => it.isFull(topic));
  }

  /** Notifies the node's current process of a subscription that has arrived. */
  notifyNode(node: NodeId): void {
    this.#listeners.get(node)?.();
  }

  /** Returns the topics whose subscription has reached the node. */
  topicsAt(node: NodeId): readonly string[] {
    return [...(this.#byNode.get(node) ?? [])].flatMap((it) => it.topicsAtNode);
  }

  onPublish(node: NodeId, topic: string, body: Uint8Array): void {
    for (const subscription of this.#byNode.get(node) ?? []) subscription.onPublish(topic, body);
  }
}

type Callbacks = { onReachedNode(): void; onSync(topic: string): void; onClosed(): void };

class SimSubscription implements Subscription {
  readonly #options: SubscriptionOptions;
  readonly #link: ClientLink;
  readonly #topics: Set<string>;
  readonly #callbacks: Callbacks;
  #atNode: { readonly epoch: number | null; readonly topics: readonly string[] } | null = null;
  #isDropping = false;

  constructor(
    owner: LinkOwner,
    name: string,
    node: NodeId,
    options: SubscriptionOptions,
    callbacks: Callbacks,
  ) {
    this.#options = options;
    this.#topics = new Set(options.topics);
    this.#callbacks = callbacks;
    this.#link = new ClientLink(owner, name, node, (up) => {
      if (!up) return options.onDisconnected?.();
      this.#sendTopics();
      options.onUp?.();
    });
  }

  get topicsAtNode(): readonly string[] {
    return this.#atNode?.epoch === this.#link.epoch ? this.#atNode.topics : [];
  }

  subscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.add(topic);
    this.#sendTopics();
  }

  unsubscribe(topics: readonly string[]): void {
    for (const topic of topics) this.#topics.delete(topic);
    this.#sendTopics();
  }

  #sendTopics(): void {
    const sent = { epoch: this.#link.epoch, topics: [...this.#topics] };
    this.#link.sendToNode((onRead) => {
      onRead();
      const before = this.topicsAtNode;
      this.#atNode = sent;
      this.#callbacks.onReachedNode();
      for (const topic of sent.topics)
        if (topic.startsWith(SYNC_TOPIC_PREFIX) && !before.includes(topic))
          this.#callbacks.onSync(topic);
    });
  }

  isFull(topic: string): boolean {
    return this.#link.unread >= QUEUE_MAX && !this.#isDropping && this.#wants(topic);
  }

  #wants(topic: string): boolean {
    return this.topicsAtNode.some((prefix) => topic.startsWith(prefix));
  }

  onPublish(topic: string, body: Uint8Array): void {
    if (!this.#wants(topic)) return;
    this.#isDropping = this.#link.unread >= (this.#isDropping ? QUEUE_MAX / 2 : QUEUE_MAX);
    if (this.#isDropping) return;
    const frames = [Buffer.from(topic), Buffer.from(body)];
    this.#link.sendToClient(() => this.#options.onMessage(frames));
  }

  async close(): Promise<void> {
    this.#link.close();
    this.#callbacks.onClosed();
  }
}
