import type { ChannelEvent, NumberedValues } from '../../../protocol/channels.ts';
import type { Span } from '../../../protocol/msgpack/span.ts';
import { copyUnpooled } from '../../../util/unpooled.ts';
import type { ClientClock } from '../../time/clock.ts';
import type { NodeFeed } from '../feeds/node-feed.ts';
import { SenderOrder } from './sender-order.ts';
import type { ActiveSubscription } from './subscription.ts';

/** A frame below this size is a view of a larger receive buffer, which it would retain. */
const SHARED_FRAME_BYTES = 8192;

/** The last event that a node has published for a channel, and that has arrived. */
type FeedCursor = { readonly boot: number; seq: number };

/** Merges what the nodes publish on one channel, finds the gaps, and feeds the subscriptions. */
export class Inbox {
  readonly subscriptions = new Set<ActiveSubscription>();
  readonly #clock: ClientClock;
  /** The position is null in a bundle, which finds its own gaps. */
  readonly #positions = new Map<NodeFeed, FeedCursor | null>();
  readonly #order = new SenderOrder();
  #readyAtMs: number | null = null;

  constructor(clock: ClientClock) {
    this.#clock = clock;
  }

  get isReady(): boolean {
    return this.#readyAtMs !== null;
  }

  /** Becomes ready once each node has confirmed the subscription or is unavailable. */
  checkReady(feeds: Iterable<NodeFeed>): void {
    if (this.isReady || this.#positions.size === 0) return;
    for (const feed of feeds) if (!feed.isUnavailable && !this.#positions.has(feed)) return;
    this.#readyAtMs = this.#clock.now();
    for (const subscription of this.subscriptions) subscription.resolveReady();
  }

  /** Handles a message or a sync event. */
  onEvent(feed: NodeFeed, event: ChannelEvent): void {
    const { boot, seq, after, values } = event;
    const position = this.#positions.get(feed);
    // The message may have been published for an earlier subscription, so it confirms nothing.
    if (position === undefined && values !== null && !this.isReady) return;
    if (position?.boot !== boot || after > position.seq) this.reportGap();
    if (position?.boot === boot) position.seq = seq;
    else this.#positions.set(feed, { boot, seq });
    if (values !== null) this.deliver(event, values);
  }

  /** Handles the confirmation of a bundle, which does not say what was published before it. */
  onBundled(feed: NodeFeed): void {
    this.#positions.set(feed, null);
    this.reportGap();
  }

  deliver(event: NumberedValues, list: Span): void {
    const { count } = event;
    if (count === 0) return;
    const readyForMs = this.#readyAtMs === null ? -1 : this.#clock.now() - this.#readyAtMs;
    const { skip, isGap } = this.#order.judge(event, count, readyForMs);
    if (isGap) this.reportGap();
    if (skip === count) return;
    const { bytes } = list.toRaw();
    const values = bytes.length < SHARED_FRAME_BYTES ? copyUnpooled(bytes) : bytes;
    const batch = { values, bytes: bytes.length, skip };
    for (const subscription of this.subscriptions) subscription.push(batch);
  }

  /**
   * Handles the loss of a node, which may still be publishing. A position that is kept shows after a
   * reconnection whether there is a second gap.
   */
  onFeedLost(feed: NodeFeed, isRemoved: boolean): void {
    if (isRemoved || !this.isReady) this.#positions.delete(feed);
    this.reportGap();
  }

  forget(feed: NodeFeed): void {
    this.#positions.delete(feed);
  }

  reportGap(): void {
    if (this.isReady) for (const subscription of this.subscriptions) subscription.pushGap();
  }
}
