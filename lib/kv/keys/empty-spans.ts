import { compareKeys, successorOf } from '../engine/byte-slice.ts';
import type { RangeBounds } from '../engine/store.ts';

/** The keys from `from` (inclusive) to `to` (exclusive). */
type Span = { readonly from: Uint8Array; readonly to: Uint8Array };

/**
 * The spans of keys that the current log entry has deleted. Their tombstones are not flushed during
 * the entry, so each later range of the same txn would otherwise have to pass all of them.
 */
export class EmptySpans {
  /** Sorted by `from`. They may overlap. */
  #spans: Span[] = [];

  get size(): number {
    return this.#spans.length;
  }

  /** Records that no key exists from `first` to `last`, both inclusive. */
  add(first: Uint8Array, last: Uint8Array): void {
    this.#replace([...this.#spans, { from: first, to: successorOf(last) }]);
  }

  /** Records that a key exists again. */
  exclude(key: Uint8Array): void {
    const split = ({ from, to }: Span): Span[] => [
      { from, to: key },
      { from: successorOf(key), to },
    ];
    const hasKey = ({ from, to }: Span): boolean =>
      compareKeys(from, key) <= 0 && compareKeys(key, to) < 0;
    this.#replace(this.#spans.flatMap((span) => (hasKey(span) ? split(span) : span)));
  }

  clear(): void {
    if (this.#spans.length > 0) this.#spans = [];
  }

  /** Returns the parts of a range that can have keys, in the order of its scan. */
  subtractFrom([first, end, order = 'ascending']: RangeBounds): readonly RangeBounds[] {
    const parts: RangeBounds[] = [];
    let start = first;
    for (const { from, to } of this.#spans) {
      if (end && compareKeys(from, end) >= 0) break;
      if (!start || compareKeys(start, from) < 0) parts.push([start, from, order]);
      if (!start || compareKeys(start, to) < 0) start = to;
    }
    if (!start || !end || compareKeys(start, end) < 0) parts.push([start, end, order]);
    return order === 'descending' ? parts.reverse() : parts;
  }

  #replace(spans: Span[]): void {
    this.#spans = spans.sort((a, b) => compareKeys(a.from, b.from));
  }
}
