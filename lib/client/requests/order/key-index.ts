import { bisect } from '../../../util/bisect.ts';
import { type Bounds, type NamedKeys, toByteOrder } from './named-keys.ts';

/** Keys that have the same newest call. */
type Segment<Call> = Bounds & { readonly call: Call };

/**
 * Remembers the newest unfinished call for each key, range of keys and queue. A call must not end before
 * the calls that it has replaced here.
 *
 * Most calls name single keys, which need only a hash table. A range needs the keys in order, so it first
 * moves them into a sorted list. Each key moves once, and a range visits only the segments that it overlaps.
 */
export class KeyIndex<Call extends { readonly hasEnded: boolean; readonly named?: NamedKeys }> {
  /** The newest calls for queues, and for the keys of jobs. */
  readonly byQueue = new Map<string, Call>();
  /** The keys that were named after the last range. Their calls are newer than those in `#segments`. */
  readonly #byKey = new Map<string, Call>();
  /** Sorted and disjoint. Those of calls that have ended stay until the next sweep. */
  #segments: Segment<Call>[] = [];
  /** The number of calls that have ended since the last sweep. */
  #endedCount = 0;

  /** Returns the newest unfinished call for a key. */
  get(key: string): Call | undefined {
    const newest = this.#byKey.get(key);
    if (newest !== undefined || this.#segments.length === 0) return newest;
    const ordered = toByteOrder(key);
    const segment = this.#segments[this.#search(ordered)];
    return segment && segment.from <= ordered && !segment.call.hasEnded ? segment.call : undefined;
  }

  /** Makes `call` the newest for its keys, and returns the calls that were. */
  add(call: Call, named: NamedKeys): Call[] {
    if (typeof named === 'string') return this.#addKey(call, named);
    const previous = named.keys.flatMap((key) => this.#addKey(call, key));
    if (named.ranges.length > 0) this.#sortKeys();
    const replaced = named.ranges.flatMap((bounds) => this.#assign({ ...bounds, call }));
    const ahead = [...named.awaited, ...named.queues].flatMap((it) => this.byQueue.get(it) ?? []);
    for (const queue of named.queues) this.byQueue.set(queue, call);
    // A transaction that shares a queue with this call is ahead of that queue's newest call, or is that call.
    const others = [...previous, ...replaced.map((segment) => segment.call)].filter(
      ({ named: its }) =>
        typeof its !== 'object' || !its.queues.some((it) => named.queues.includes(it)),
    );
    return [...new Set([...others, ...ahead])].filter((it) => it !== call && !it.hasEnded);
  }

  /** Forgets a call that has ended. */
  remove(call: Call, named: NamedKeys): void {
    if (typeof named === 'string') this.#removeKey(call, named);
    else {
      for (const key of named.keys) this.#removeKey(call, key);
      for (const it of named.queues) if (this.byQueue.get(it) === call) this.byQueue.delete(it);
    }
    if (this.#segments.length === 0) return;
    // A sweep visits every segment, so it runs rarely enough to cost each call a constant time.
    this.#endedCount += 1;
    if (2 * this.#endedCount < this.#segments.length) return;
    this.#segments = this.#segments.filter((segment) => !segment.call.hasEnded);
    this.#endedCount = 0;
  }

  #addKey(call: Call, key: string): Call[] {
    const newest = this.get(key);
    this.#byKey.set(key, call);
    return newest === undefined ? [] : [newest];
  }

  #removeKey(call: Call, key: string): void {
    if (this.#byKey.get(key) === call) this.#byKey.delete(key);
  }

  #sortKeys(): void {
    const keys = Array.from(this.#byKey, ([key, call]) => ({ from: toByteOrder(key), call }));
    this.#byKey.clear();
    for (const { from, call } of keys.sort((a, b) => (a.from < b.from ? -1 : 1)))
      this.#assign({ from, to: `${from}\0`, call });
  }

  /** Inserts a segment, and returns those that it overlaps. Their other keys keep their calls. */
  #assign(segment: Segment<Call>): Segment<Call>[] {
    const { from, to } = segment;
    if (from >= to) return [];
    const start = this.#search(from);
    let end = start;
    while (end < this.#segments.length && (this.#segments[end] as Bounds).from < to) end += 1;
    const [first, last] = end > start ? [this.#segments[start], this.#segments[end - 1]] : [];
    const before = first && first.from < from ? [{ ...first, to: from }] : [];
    const after = last && to < last.to ? [{ ...last, from: to }] : [];
    return this.#segments.splice(start, end - start, ...before, segment, ...after);
  }

  /** Returns the index of the first segment that contains `key` or lies after it. */
  #search(key: string): number {
    return bisect(0, this.#segments.length, (at) => (this.#segments[at] as Bounds).to <= key);
  }
}
