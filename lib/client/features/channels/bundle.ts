import {
  BUNDLE_CHANGES_BYTES_MAX,
  type BundledMessages,
  bundleRequestTopic,
  bundleTopic,
  decodeBundleEvent,
  SHARED_BUNDLE_TOPIC,
} from '../../../protocol/bundles.ts';
import type { Platform } from '../../platform/platform.ts';
import type { NodeFeed } from '../feeds/node-feed.ts';

/** Further changes wait for an answer, so that a client that starts cannot block the node. */
const REQUESTS_IN_FLIGHT_MAX = 8;
/** The states of a channel before its request is sent, and after it is answered. */
const [UNSENT, ADDED] = [-1, 0];

type Topics = Pick<NodeFeed, 'addTopic' | 'removeTopic'>;

export type BundleListener = {
  onAdded(channel: string): void;
  onMessages(messages: BundledMessages): void;
  onGap(channel: string): void;
  /** Called if the node does not know the bundle, which then delivers nothing more. */
  onForgotten(): void;
};

/** The client's side of a bundle (lib/protocol/bundles.ts). It lasts for one connection. */
export class Bundle {
  readonly #clock: Platform['clock'];
  readonly #topics: Topics;
  readonly #listener: BundleListener;
  readonly #id: number;
  readonly #topic: string;
  /** The state of each channel, or the number of the request that adds it. */
  readonly #channels = new Map<string, number>();
  /** The channels whose addition or removal has not been sent. */
  readonly #changed = new Set<string>();
  /** The channels that each unanswered request adds, by its number. */
  readonly #requests = new Map<number, readonly string[]>();
  #requestCount = 0;
  /** The numbers of events on the two topics that have arrived, or were reported as a gap. */
  #ownCount = 0;
  #sharedCount = 0;

  constructor(
    { clock, random }: Pick<Platform, 'clock' | 'random'>,
    topics: Topics,
    listener: BundleListener,
  ) {
    this.#clock = clock;
    this.#topics = topics;
    this.#listener = listener;
    this.#id = Math.floor(random() * 2 ** 52);
    this.#topic = bundleTopic(this.#id);
    for (const topic of [this.#topic, SHARED_BUNDLE_TOPIC]) topics.addTopic(topic);
  }

  get isWaiting(): boolean {
    return this.#requests.size > 0;
  }

  add(channel: string): void {
    this.#channels.set(channel, UNSENT);
    this.#onChanged(channel);
  }

  remove(channel: string): void {
    if (this.#channels.delete(channel)) this.#onChanged(channel);
  }

  /** Asks for an event, which reveals any that were dropped before it. */
  probe(): void {
    this.#request([], []);
  }

  close(): void {
    this.#changed.clear();
    for (const topic of [this.#topic, SHARED_BUNDLE_TOPIC]) this.#topics.removeTopic(topic);
  }

  /** Returns false if the event is only an answer, and so needs no probe after it. */
  onEvent(topic: string, body: Buffer): boolean {
    const isOwn = topic === this.#topic;
    const event = isOwn || topic === SHARED_BUNDLE_TOPIC ? decodeBundleEvent(body, this.#id) : null;
    if (event === null) return true;
    const { own, shared, messages, confirms } = event;
    if (own > this.#ownCount || shared > this.#sharedCount) {
      for (const [channel, state] of this.#channels)
        if (state === ADDED) this.#listener.onGap(channel);
    }
    this.#ownCount = Math.max(this.#ownCount, isOwn ? own + 1 : own);
    this.#sharedCount = Math.max(this.#sharedCount, isOwn ? shared : shared + 1);
    if (confirms === 0) this.#listener.onForgotten();
    else if (confirms !== null) this.#onConfirmed(confirms);
    for (const item of messages)
      if (this.#channels.get(item.channel) === ADDED) this.#listener.onMessages(item);
    return confirms === null;
  }

  #onConfirmed(lastNumber: number): void {
    for (const [number, added] of this.#requests) {
      if (number > lastNumber) break;
      this.#requests.delete(number);
      for (const channel of added) {
        if (this.#channels.get(channel) !== number) continue;
        this.#channels.set(channel, ADDED);
        this.#listener.onAdded(channel);
      }
    }
    this.#flush();
  }

  #onChanged(channel: string): void {
    if (this.#changed.size === 0) this.#clock.next(() => this.#flush());
    this.#changed.add(channel);
  }

  #flush(): void {
    while (this.#changed.size > 0 && this.#requests.size < REQUESTS_IN_FLIGHT_MAX) {
      const [added, removed]: [string[], string[]] = [[], []];
      let bytes = 0;
      for (const channel of this.#changed) {
        bytes += Buffer.byteLength(channel) + 1;
        if (bytes > BUNDLE_CHANGES_BYTES_MAX) break;
        this.#changed.delete(channel);
        (this.#channels.has(channel) ? added : removed).push(channel);
      }
      this.#request(added, removed);
    }
  }

  #request(added: readonly string[], removed: readonly string[]): void {
    const number = ++this.#requestCount;
    for (const channel of added) this.#channels.set(channel, number);
    this.#requests.set(number, added);
    const topic = bundleRequestTopic({ id: this.#id, number, added, removed });
    this.#topics.addTopic(topic);
    this.#topics.removeTopic(topic);
  }
}
