import { isUtf8 } from 'node:buffer';

/** The longest topic is `kv.` followed by a key, so a prefix above this size cannot match. */
const PREFIX_BYTES_MAX = 1100;
/** The most prefixes to track. Beyond this, every topic is assumed to have a subscriber. */
export const PREFIXES_MAX = 10_000;

const SUBSCRIBE = 1;
const UNSUBSCRIBE = 0;
const NON_ASCII = /[^\0-\x7f]/;

type PrefixMatches = { readonly hasAny: boolean; readonly utf8Prefixes: readonly string[] };

/**
 * Tracks the subscriptions of an XPUB socket, so that the node can skip building events that have
 * no subscriber. The socket reports a prefix when its first subscriber arrives and when its last
 * one leaves.
 *
 * The socket does its own filtering, so a false positive is harmless, but a false negative loses
 * events. One can occur only if a client cancels a subscription that it does not hold, which no
 * ZeroMQ library does.
 *
 * Prefixes are bytes and may end inside a UTF-8 character, so they are stored as Latin-1 strings.
 */
export class Subscriptions {
  readonly #prefixes = new Set<string>();
  /** The distinct lengths of the prefixes, of which there are few. Null after a change. */
  #lengths: readonly number[] | null = null;
  /** The number of subscriptions that are not tracked because PREFIXES_MAX was reached. */
  #overflowCount = 0;
  /** The results of `#find` since the last change. */
  readonly #matchCache = new Map<string, PrefixMatches>();

  /** Applies a subscribe or unsubscribe message from the XPUB, and ignores any other message. */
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

  /** Returns whether a subscription may match `topic`. */
  hasSubscriber(topic: string): boolean {
    if (this.#overflowCount > 0) return true;
    this.#lengths ??= [...new Set([...this.#prefixes].map(({ length }) => length))];
    const bytes = toByteString(topic);
    return this.#lengths.some((length) => this.#prefixes.has(bytes.slice(0, length)));
  }

  /**
   * Returns whether a subscription may match any topic that begins with `start`, which is ASCII.
   */
  hasSubscriberUnder(start: string): boolean {
    return this.#find(start).hasAny || this.hasSubscriber(start);
  }

  /**
   * Returns the subscribed prefixes that begin with `start`, in byte order, omitting those that are
   * not valid UTF-8. The same array is returned until the subscriptions change.
   */
  startingWith(start: string): readonly string[] {
    return this.#find(start).utf8Prefixes;
  }

  #find(start: string): PrefixMatches {
    const cached = this.#matchCache.get(start);
    if (cached) return cached;
    const bytes = toByteString(start);
    const prefixes = [...this.#prefixes].filter((prefix) => prefix.startsWith(bytes)).sort();
    const valid = prefixes.map((prefix) => Buffer.from(prefix, 'latin1')).filter(isUtf8);
    const matches = { hasAny: prefixes.length > 0, utf8Prefixes: valid.map(String) };
    this.#matchCache.set(start, matches);
    return matches;
  }
}

function toByteString(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}
