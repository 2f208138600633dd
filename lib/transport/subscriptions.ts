import { isUtf8 } from 'node:buffer';

/** Topics have at most so many bytes (`kv.` and a key); a longer prefix matches none. */
const PREFIX_BYTES_MAX = 1100;
/** Most prefixes remembered. Beyond it every topic is taken to be wanted. */
export const PREFIXES_MAX = 10_000;

const SUBSCRIBE = 1;
const UNSUBSCRIBE = 0;
const BEYOND_ASCII = /[^\0-\x7f]/;

type Found = { readonly isAny: boolean; readonly texts: readonly string[] };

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
  #untold = 0;
  /** Of those that begin with something, what was found since the last change. */
  readonly #found = new Map<string, Found>();

  /** Takes a message that the XPUB received. What is no (un)subscription has no effect. */
  take(message: Buffer): void {
    const [kind] = message;
    if (message.length > 1 + PREFIX_BYTES_MAX) return;
    const prefix = message.toString('latin1', 1);
    if (kind === SUBSCRIBE && !this.#prefixes.has(prefix)) {
      if (this.#prefixes.size < PREFIXES_MAX) this.#prefixes.add(prefix);
      else this.#untold += 1;
    } else if (kind === UNSUBSCRIBE && !this.#prefixes.delete(prefix) && this.#untold > 0) {
      this.#untold -= 1;
    }
    this.#found.clear();
    this.#lengths = null;
  }

  /** True if anyone may have subscribed to a prefix of `topic`. */
  wants(topic: string): boolean {
    if (this.#untold > 0) return true;
    this.#lengths ??= [...new Set([...this.#prefixes].map(({ length }) => length))];
    const bytes = bytesOf(topic);
    return this.#lengths.some((length) => this.#prefixes.has(bytes.slice(0, length)));
  }

  /** True if anyone may have subscribed to a topic that begins with `start`, which is ASCII. */
  wantsWithin(start: string): boolean {
    return this.#find(start).isAny || this.wants(start);
  }

  /**
   * All prefixes that begin with `start`, as text, in the order of their bytes; those that are not
   * UTF-8 are left out. The same array as long as nothing changes.
   */
  startingWith(start: string): readonly string[] {
    return this.#find(start).texts;
  }

  #find(start: string): Found {
    const known = this.#found.get(start);
    if (known) return known;
    const bytes = bytesOf(start);
    const all = [...this.#prefixes].filter((prefix) => prefix.startsWith(bytes)).sort();
    const texts = all.map((prefix) => Buffer.from(prefix, 'latin1')).filter(isUtf8);
    const found = { isAny: all.length > 0, texts: texts.map(String) };
    this.#found.set(start, found);
    return found;
  }
}

function bytesOf(text: string): string {
  return BEYOND_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}
