/**
 * A selector names the keys that a watcher wants: those under a prefix, a single key, or those of a
 * bundle (watch-bundles.ts). A prefix is its own selector. The others end with a lone surrogate, which
 * no key or prefix contains, so all three can be the keys of one `Map`.
 */
export type Selector = string;

const KEY_SUFFIX = '\ud800';
const BUNDLE_SUFFIX = '\ud801';

export function keySelector(key: string): Selector {
  return key + KEY_SUFFIX;
}

export function bundleSelector(id: string): Selector {
  return id + BUNDLE_SUFFIX;
}

export function selectorKind(selector: Selector): 'prefix' | 'key' | 'bundle' {
  if (selector.endsWith(KEY_SUFFIX)) return 'key';
  return selector.endsWith(BUNDLE_SUFFIX) ? 'bundle' : 'prefix';
}

/** Returns the prefix, the key, or the ID of the bundle. */
export function selectorText(selector: Selector): string {
  return selectorKind(selector) === 'prefix' ? selector : selector.slice(0, -1);
}

/**
 * Returns a selector as part of a topic: `2.ab`, `key.2.ab` or `bundle.2.ab`. ZeroMQ matches topics by
 * prefix, so the length in bytes keeps a subscriber of `a` from also receiving the events of `ab`.
 */
export function encodeSelector(selector: Selector): string {
  const [kind, text] = [selectorKind(selector), selectorText(selector)];
  return `${kind === 'prefix' ? '' : `${kind}.`}${Buffer.byteLength(text)}.${text}`;
}

/** Returns null unless `encodeSelector` has produced `encoded`. */
export function decodeSelector(encoded: string): Selector | null {
  const [head = '', kind] = /^(?:(key|bundle)\.)?\d+\./.exec(encoded) ?? [];
  const text = encoded.slice(head.length);
  const selector = kind ? (kind === 'key' ? keySelector : bundleSelector)(text) : text;
  return encodeSelector(selector) === encoded ? selector : null;
}

/** Maps prefixes and single keys to values. The cost of a match does not depend on their number. */
export class SelectorMap<Value extends object | true> {
  readonly #keys = new Map<string, Value>();
  readonly #prefixes = new Map<string, Value>();
  /** The number of prefixes of each string length. */
  readonly #lengthCounts = new Map<number, number>();

  get(selector: Selector): Value | undefined {
    return this.#mapFor(selector).get(selectorText(selector));
  }

  set(selector: Selector, value: Value): void {
    const map = this.#mapFor(selector);
    if (map === this.#prefixes && !map.has(selector)) this.#countLength(selector, 1);
    map.set(selectorText(selector), value);
  }

  delete(selector: Selector): void {
    const map = this.#mapFor(selector);
    if (map.delete(selectorText(selector)) && map === this.#prefixes)
      this.#countLength(selector, -1);
  }

  *values(): Iterable<Value> {
    yield* this.#prefixes.values();
    yield* this.#keys.values();
  }

  /** Returns the values of all selectors that include `key`. */
  match(key: string): readonly Value[] {
    const exact = this.#keys.size > 0 && this.#keys.get(key);
    const values = exact ? [exact] : [];
    for (const length of this.#lengthCounts.keys()) {
      const value = length <= key.length && this.#prefixes.get(key.slice(0, length));
      if (value) values.push(value);
    }
    return values;
  }

  #mapFor(selector: Selector): Map<string, Value> {
    return selectorKind(selector) === 'key' ? this.#keys : this.#prefixes;
  }

  #countLength({ length }: string, delta: 1 | -1): void {
    const count = (this.#lengthCounts.get(length) ?? 0) + delta;
    if (count > 0) this.#lengthCounts.set(length, count);
    else this.#lengthCounts.delete(length);
  }
}
