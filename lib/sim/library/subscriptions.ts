import type { Subscription, SubscriptionOptions } from '../../client/platform.ts';
import type { NodeId } from '../../raft/types.ts';
import { ClientLink, type LinkOwner } from './link.ts';

/** The size of a subscriber's queue. Further events are dropped, as by a PUB socket. */
const QUEUE_MAX = 32;

/** The SUB sockets of all client libraries in a run. */
export class Subscriptions {
  readonly #byNode = new Map<NodeId, Set<SimSubscription>>();
  readonly #listeners = new Map<NodeId, () => void>();

  open(owner: LinkOwner, name: string, node: NodeId, options: SubscriptionOptions): Subscription {
    const open = this.#byNode.get(node) ?? new Set();
    const subscription: SimSubscription = new SimSubscription(owner, name, node, options, {
      onReachedNode: () => this.#listeners.get(node)?.(),
      onClosed: () => open.delete(subscription),
    });
    this.#byNode.set(node, open.add(subscription));
    return subscription;
  }

  /** Sets the function to call when a subscription reaches the node's current process. */
  onChangeAt(node: NodeId, listener: () => void): void {
    this.#listeners.set(node, listener);
  }

  /** Returns the topics whose subscription has reached the node. */
  topicsAt(node: NodeId): readonly string[] {
    return [...(this.#byNode.get(node) ?? [])].flatMap((it) => it.topicsAtNode);
  }

  onPublish(node: NodeId, topic: string, body: Uint8Array): void {
    for (const subscription of this.#byNode.get(node) ?? []) subscription.onPublish(topic, body);
  }
}

type Callbacks = { onReachedNode(): void; onClosed(): void };

class SimSubscription implements Subscription {
  readonly #options: SubscriptionOptions;
  readonly #link: ClientLink;
  readonly #topics: Set<string>;
  readonly #callbacks: Callbacks;
  #atNode: { readonly epoch: number | null; readonly topics: readonly string[] } | null = null;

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
      this.#atNode = sent;
      this.#callbacks.onReachedNode();
    });
  }

  onPublish(topic: string, body: Uint8Array): void {
    const isWanted = this.topicsAtNode.some((prefix) => topic.startsWith(prefix));
    if (!isWanted || this.#link.unread >= QUEUE_MAX) return;
    const frames = [Buffer.from(topic), Buffer.from(body)];
    this.#link.sendToClient(() => this.#options.onMessage(frames));
  }

  async close(): Promise<void> {
    this.#link.close();
    this.#callbacks.onClosed();
  }
}
