import { isUtf8 } from 'node:buffer';

/** Topics have at most so many bytes (`kv.` and a key); a longer prefix matches none. */
const PREFIX_BYTES_MAX = 1100;
/** Most prefixes remembered. Beyond it every topic is taken to be wanted. */
export const PREFIXES_MAX = 10_000;

const SUBSCRIBE = 1;
const UNSUBSCRIBE = 0;
const NON_ASCII = /[^\0-\x7f]/;

type PrefixMatches = { readonly hasAny: boolean; readonly texts: readonly string[] };

/**
 * What the subscribers of an XPUB want. It reports a prefix when the first one subscribes to it and
 * when the last one leaves, and drops what nobody wants by itself: this table saves the work of
 * making events, so it may take too much for wanted, but not too little. (It would if someone
 * cancelled what others subscribed to, which no ZeroMQ library does: the XPUB reports that, too.)
 *
 * Prefixes are bytes, and need not end where a character of UTF-8 does. Here they are strings of one
 * character a byte (latin1).
 */
export class Subscriptions {
  readonly #prefixes = new Set<string>();
  /** Each length that some of them have: there are few. Null after a change. */
  #lengths: readonly number[] | null = null;
  /** Prefixes that found no place. */
  #overflowCount = 0;
  /** Of those that begin with something, what was found since the last change. */
  readonly #matchCache = new Map<string, PrefixMatches>();

  /** Takes a message that the XPUB received. What is no (un)subscription has no effect. */
  handleMessage(message: Buffer): void {
    const [kind] = message;
    if (message.length > 1 + PREFIX_BYTES_MAX) return;
    const prefix = message.toString('latin1', 1);
    if (kind === SUBSCRIBE && !this.#prefixes.has(prefix)) {
      if (this.#prefixes.size < PREFIXES_MAX) this.#prefixes.add(prefix);
      else this.#overflowCount += 1;
    } else if (kind === UNSUBSCRIBE && !this.#prefixes.delete(prefix) && this.#overflowCount > 0) {
      this.#overflowCount -= 1;
    }
    this.#matchCache.clear();
    this.#lengths = null;
  }

  /** True if anyone may have subscribed to a prefix of `topic`. */
  hasSubscriber(topic: string): boolean {
    if (this.#overflowCount > 0) return true;
    this.#lengths ??= [...new Set([...this.#prefixes].map(({ length }) => length))];
    const bytes = toByteString(topic);
    return this.#lengths.some((length) => this.#prefixes.has(bytes.slice(0, length)));
  }

  /** True if anyone may have subscribed to a topic that begins with `start`, which is ASCII. */
  hasSubscriberUnder(start: string): boolean {
    return this.#find(start).hasAny || this.hasSubscriber(start);
  }

  /**
   * All prefixes that begin with `start`, as text, in the order of their bytes; those that are not
   * UTF-8 are left out. The same array as long as nothing changes.
   */
  startingWith(start: string): readonly string[] {
    return this.#find(start).texts;
  }

  #find(start: string): PrefixMatches {
    const cached = this.#matchCache.get(start);
    if (cached) return cached;
    const bytes = toByteString(start);
    const prefixes = [...this.#prefixes].filter((prefix) => prefix.startsWith(bytes)).sort();
    const texts = prefixes.map((prefix) => Buffer.from(prefix, 'latin1')).filter(isUtf8);
    const matches = { hasAny: prefixes.length > 0, texts: texts.map(String) };
    this.#matchCache.set(start, matches);
    return matches;
  }
}

function toByteString(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}
