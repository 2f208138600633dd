import { isUtf8 } from 'node:buffer';
import { CHANNEL_TOPIC_PREFIX } from '../protocol/channels.ts';
import { KEY_TOPIC_PREFIX } from '../protocol/events.ts';
import { PRESENCE_TOPIC_PREFIX } from '../protocol/presence.ts';
import { bisect } from '../util/bisect.ts';
import { PrefixFilter } from './prefix-filter.ts';

/** The longest topic is `kv.` followed by a key, so a prefix above this size cannot match. */
const PREFIX_BYTES_MAX = 1100;
/**
 * The maximum number and total size of the tracked prefixes. Beyond either limit, every topic is
 * assumed to have a subscriber. A watch uses two prefixes.
 */
export const PREFIXES_MAX = 100_000;
const TOTAL_BYTES_MAX = 32 << 20;
/**
 * Cancellations of key topics are believed until this many were subscribed at once, which is half of a
 * SUB socket's default limit. Events that have no subscriber would otherwise slow every write.
 */
const TRUSTED_KEY_TOPICS_MAX = 500;

const SUBSCRIBE = 1;
const UNSUBSCRIBE = 0;
const NON_ASCII = /[^\0-\x7f]/;

/**
 * Tracks the subscriptions of an XPUB socket, so that the node can skip building events that have
 * no subscriber. The socket reports a prefix when its first subscriber arrives and when its last
 * one leaves.
 *
 * The socket does its own filtering, so a false positive is harmless, but a false negative loses
 * events. A SUB socket drops subscriptions beyond its high-water mark but still cancels them, and XPUB
 * reports that as if the last subscriber had left. A cancelled topic of a channel or a key may therefore
 * still have a subscriber. Watches need no such care, because they fetch the changes that they miss.
 *
 * Prefixes are bytes and may end inside a UTF-8 character, so they are stored as Latin-1 strings.
 */
export class SubscriptionTable {
  readonly #prefixes = new Set<string>();
  #totalBytes = 0;
  /** The number of prefixes of each length. There are few distinct lengths. */
  readonly #lengthCounts = new Map<number, number>();
  /** The number of subscriptions that are not tracked because a limit was reached. */
  #overflowCount = 0;
  /** A group for each `start` that a caller has queried. There are only a few. */
  readonly #groups = new Map<string, PrefixGroup>();
  #keyTopicCount = 0;
  #cancelledChannels: PrefixFilter | null = null;
  #cancelledKeys: PrefixFilter | null = null;
  readonly #isExact: boolean;

  /** @param options `isExact` is for a socket that drops no subscription, so that cancellations are believed. */
  constructor({ isExact = false } = {}) {
    this.#isExact = isExact;
  }

  /** Applies a subscribe or unsubscribe message from the XPUB, and ignores any other message. */
  handleMessage(message: Buffer): void {
    const [kind] = message;
    if (message.length > 1 + PREFIX_BYTES_MAX) return;
    const prefix = message.toString('latin1', 1);
    const isKnown = this.#prefixes.has(prefix);
    if (kind === SUBSCRIBE && !isKnown) {
      // Presence topics have a reserve, because an untracked one would look like a process that has ended.
      const scale = prefix.startsWith(PRESENCE_TOPIC_PREFIX) ? 1.1 : 1;
      const hasCapacity =
        this.#prefixes.size < scale * PREFIXES_MAX && this.#totalBytes < scale * TOTAL_BYTES_MAX;
      if (hasCapacity) this.#update(prefix, 1);
      else this.#overflowCount += 1;
    } else if (kind === UNSUBSCRIBE) {
      if (!this.#isExact) this.#rememberCancelled(prefix);
      if (isKnown) this.#update(prefix, -1);
      else if (this.#overflowCount > 0) this.#overflowCount -= 1;
    }
  }

  #rememberCancelled(prefix: string): void {
    if (prefix.startsWith(CHANNEL_TOPIC_PREFIX)) {
      this.#cancelledChannels ??= new PrefixFilter();
      this.#cancelledChannels.add(prefix);
    } else if (prefix.startsWith(KEY_TOPIC_PREFIX)) {
      if (this.#keyTopicCount > TRUSTED_KEY_TOPICS_MAX) this.#cancelledKeys ??= new PrefixFilter();
      this.#cancelledKeys?.add(prefix);
    }
  }

  #update(prefix: string, delta: 1 | -1): void {
    if (prefix.startsWith(KEY_TOPIC_PREFIX)) this.#keyTopicCount += delta;
    const { length } = prefix;
    if (delta > 0) this.#prefixes.add(prefix);
    else this.#prefixes.delete(prefix);
    this.#totalBytes += delta * length;
    const count = (this.#lengthCounts.get(length) ?? 0) + delta;
    if (count > 0) this.#lengthCounts.set(length, count);
    else this.#lengthCounts.delete(length);
    for (const group of this.#groups.values()) group.update(prefix, delta);
  }

  /** Returns whether a subscription may match `topic`. */
  hasSubscriber(topic: string): boolean {
    if (this.#overflowCount > 0) return true;
    const bytes = toByteString(topic);
    for (const length of this.#lengthCounts.keys()) {
      if (length <= bytes.length && this.#prefixes.has(bytes.slice(0, length))) return true;
    }
    if (topic.startsWith(KEY_TOPIC_PREFIX)) return this.#cancelledKeys?.matches(bytes) === true;
    return (
      topic.startsWith(CHANNEL_TOPIC_PREFIX) && this.#cancelledChannels?.matches(bytes) === true
    );
  }

  /**
   * Returns whether a subscription may match any topic that begins with `start`, which is ASCII.
   */
  hasSubscriberUnder(start: string): boolean {
    if (start === KEY_TOPIC_PREFIX && this.#cancelledKeys !== null) return true;
    return this.#group(start).size > 0 || this.hasSubscriber(start);
  }

  /**
   * Returns the subscribed prefixes that begin with `start`, sorted, omitting those that are not
   * valid UTF-8. The same array is returned until those prefixes change.
   */
  startingWith(start: string): readonly string[] {
    return this.#group(start).list;
  }

  #group(start: string): PrefixGroup {
    const known = this.#groups.get(start);
    if (known) return known;
    const group = new PrefixGroup(toByteString(start));
    for (const prefix of this.#prefixes) group.update(prefix, 1);
    this.#groups.set(start, group);
    return group;
  }
}

/**
 * The subscribed prefixes that begin with one string. The list is updated in place, because
 * rebuilding it for each subscription would stall a node that has thousands of watches.
 */
class PrefixGroup {
  /** The number of prefixes, including those that are not valid UTF-8. */
  size = 0;
  readonly #start: string;
  readonly #sorted: string[] = [];
  #copy: readonly string[] | null = null;

  constructor(start: string) {
    this.#start = start;
  }

  get list(): readonly string[] {
    this.#copy ??= this.#sorted.slice();
    return this.#copy;
  }

  /** Adds a prefix that is absent or removes one that is present, if it belongs to this group. */
  update(prefix: string, delta: 1 | -1): void {
    if (!prefix.startsWith(this.#start)) return;
    this.size += delta;
    const bytes = Buffer.from(prefix, 'latin1');
    if (!isUtf8(bytes)) return;
    const text = bytes.toString();
    const index = bisect(0, this.#sorted.length, (at) => (this.#sorted[at] as string) < text);
    if (delta > 0) this.#sorted.splice(index, 0, text);
    else this.#sorted.splice(index, 1);
    this.#copy = null;
  }
}

function toByteString(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}
