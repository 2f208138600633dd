import type { Numbering } from '../../../protocol/channels.ts';

/** The number of senders that a subscriber remembers for one channel. */
const SENDERS_MAX = 10_000;

/** Each message numbered from `from` to before `next` was delivered, or reported as a gap. */
type Accounted = { from: number; next: number };

/** What to do with an event: how many of its values to discard, and whether to report a gap first. */
export type DeliveryVerdict = { readonly skip: number; readonly isGap: boolean };

const DELIVER: DeliveryVerdict = { skip: 0, isGap: false };

/**
 * Keeps each sender's messages on one channel in order. One node publishes them in order, but after a
 * sender has moved to another node, its messages can be repeated or overtake earlier ones.
 */
export class SenderOrder {
  /** The least recently added sender comes first. Each channel has this map, so an `LRUCache` would be too large. */
  readonly #senders = new Map<number, Accounted>();

  /** @param readyForMs The time for which the channel has been subscribed. */
  judge({ sender, number, moved }: Numbering, count: number, readyForMs: number): DeliveryVerdict {
    if (sender === null || number === null) return DELIVER;
    const known = this.#senders.get(sender);
    if (known === undefined) {
      this.#senders.set(sender, { from: number, next: number + count });
      if (this.#senders.size > SENDERS_MAX)
        this.#senders.delete(this.#senders.keys().next().value as number);
      // The previous message counts as missed only if it was sent to this subscriber.
      return { skip: 0, isGap: moved !== null && moved <= readyForMs };
    }
    const { from, next } = known;
    known.next = Math.max(next, number + count);
    if (number <= next) return { skip: Math.min(next - number, count), isGap: number < from };
    // Without a move, the numbers in between belong to failed calls or to other channels. If they
    // arrive after all, they are reported then.
    if (moved === null) known.from = number;
    return { skip: 0, isGap: moved !== null };
  }
}
