import { ALL_KEYS, type Bounds, type NamedKeys, toByteOrder } from './named-keys.ts';

/**
 * A range is compared with every entry. After this many unfinished ones, the next counts as all keys and so
 * replaces the entries, which keeps the cost of a burst linear.
 */
const RANGES_MAX = 64;

/** Remembers the newest unfinished call for each key and range of keys. */
export class KeyIndex<Call> {
  /** A call here is newer than all ranges that contain its key. */
  readonly #byKey = new Map<string, Call>();
  #ranges: { readonly bounds: Bounds; readonly call: Call }[] = [];
  #rangeCount = 0;

  /** Returns the newest call for a key, unless that names only a range. */
  get(key: string): Call | undefined {
    return this.#byKey.get(key);
  }

  /** Makes `call` the newest for its keys, and returns the calls that were. */
  add(call: Call, named: NamedKeys): Call[] {
    if (typeof named === 'string') return this.#addKey(call, named);
    const previous = named.keys.flatMap((key) => this.#addKey(call, key));
    for (const bounds of named.ranges) this.#addRange(call, bounds, previous);
    return [...new Set(previous)].filter((it) => it !== call);
  }

  remove(call: Call, named: NamedKeys): void {
    if (typeof named !== 'string') {
      for (const key of named.keys) this.remove(call, key);
      this.#rangeCount = Math.max(0, this.#rangeCount - named.ranges.length);
      if (named.ranges.length > 0) this.#ranges = this.#ranges.filter((it) => it.call !== call);
    } else if (this.#byKey.get(named) === call) this.#byKey.delete(named);
  }

  #addKey(call: Call, key: string): Call[] {
    const newest = this.#byKey.get(key);
    this.#byKey.set(key, call);
    if (newest !== undefined) return [newest];
    return this.#ranges.length === 0 ? [] : this.#findRanges(toByteOrder(key));
  }

  #findRanges(key: string): Call[] {
    return this.#ranges.filter(({ bounds }) => contains(bounds, key)).map(({ call }) => call);
  }

  #addRange(call: Call, named: Bounds, previous: Call[]): void {
    const isCrowded = this.#rangeCount >= RANGES_MAX;
    this.#rangeCount = isCrowded ? 0 : this.#rangeCount + 1;
    const bounds = isCrowded ? ALL_KEYS : named;
    for (const [key, other] of this.#byKey) {
      if (!contains(bounds, toByteOrder(key))) continue;
      previous.push(other);
      this.#byKey.delete(key);
    }
    this.#ranges = this.#ranges.filter(({ bounds: { from, to }, call: other }) => {
      if (from < bounds.to && bounds.from < to) previous.push(other);
      return from < bounds.from || bounds.to < to;
    });
    this.#ranges.push({ bounds, call });
  }
}

function contains({ from, to }: Bounds, key: string): boolean {
  return from <= key && key < to;
}
