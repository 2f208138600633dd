import { assert } from '../../util/assert.ts';
import { type EntryId, type Index, ORIGIN, type Term } from '../types.ts';
import { type Entry, type EntryKind, makeEntries, type Payloads } from './entry.ts';
import { EntryCache } from './entry-cache.ts';

/**
 * The first index of a term in the log. Terms never decrease, so a short list of these gives the
 * term of every entry.
 */
export type TermStart = { readonly term: Term; readonly first: Index };

/**
 * The initial contents of a `Log`: the result of recovery, or a saved log whose entries have all
 * been submitted to the disk.
 */
export type LogState = {
  readonly base: EntryId;
  readonly last: EntryId;
  readonly terms: readonly TermStart[];
  /** The newest entries, ending with `last`. Older entries may be omitted. */
  readonly tail: Iterable<Entry>;
  /** The last durable index. Defaults to the last index. */
  readonly persisted?: Index;
  /** The initial `Log.epoch`. Defaults to 0. */
  readonly epoch?: number;
};

/**
 * The in-memory view of the Raft log. It knows the term of every entry and caches the newest
 * entries. Older entries exist only on disk, and the runtime loads them when they are needed.
 *
 *     base │ ···· on disk only ···· │ cached and durable │ cached, not yet durable │
 *           └ first                  └ firstCached      └ persisted               └ last
 *
 * The core owns the log and mutates it in place. It performs no I/O.
 */
export class Log {
  /** The last compacted entry, which a snapshot covers, or `ORIGIN` if nothing is compacted. */
  base: EntryId;
  last: EntryId;
  /** The last index that is durable on this node's disk. */
  persisted: Index;
  /** The start of each term that has entries in the log, in ascending order. */
  terms: TermStart[];
  /**
   * Incremented whenever entries are replaced, so that stale write acknowledgements are ignored.
   */
  epoch: number;
  #cache: EntryCache;
  /** The first index that has not been submitted to the disk yet (see `takeUnwritten`). */
  #firstUnwritten: Index;
  /** The last result of `slice`, kept for reuse. */
  #lastSlice: { entries: readonly Entry[]; last: EntryId; bytesMax: number } | null = null;

  constructor(initial: LogState = { base: ORIGIN, last: ORIGIN, terms: [], tail: [] }) {
    this.base = initial.base;
    this.terms = [...initial.terms];
    const tail = [...initial.tail];
    this.#cache = new EntryCache(initial.last.index - tail.length + 1, tail);
    this.last = initial.last;
    this.persisted = initial.persisted ?? initial.last.index;
    this.#firstUnwritten = initial.last.index + 1;
    this.epoch = initial.epoch ?? 0;
  }

  /** The first index that has not been compacted. */
  get first(): Index {
    return this.base.index + 1;
  }

  /**
   * The cached entries. This is an iterable so that packed entries can be decoded one at a time.
   */
  get tail(): Iterable<Entry> {
    return this.#cache;
  }

  /** The index of the oldest cached entry, or `last.index + 1` if the cache is empty. */
  get firstCached(): Index {
    return this.#cache.first;
  }

  /**
   * Returns the term of the entry at `index`, or null if `index` is before `base` or after `last`.
   */
  termAt(index: Index): Term | null {
    if (index === this.base.index) return this.base.term;
    if (index < this.base.index || index > this.last.index) return null;
    return (this.terms[this.#termStartAt(index)] as TermStart).term;
  }

  /** Returns the position in `terms` of the term that contains `index`. */
  #termStartAt(index: Index): number {
    let low = 0;
    let high = this.terms.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.terms[middle] as TermStart).first <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  has(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /**
   * Returns the last entry at or before `index` whose term is at most `term`. That is the last
   * entry this log could share with a log that has `term` at `index`.
   *
   * After a conflict, both the follower and the leader search this way, so each round trip skips a
   * whole term instead of a single entry (thesis §3.5).
   */
  lastNotAfter(index: Index, term: Term): EntryId {
    if (index <= this.base.index || this.terms.length === 0) return this.base;
    let candidate = Math.min(index, this.last.index);
    for (let i = this.#termStartAt(candidate); i >= 0; i -= 1) {
      const start = this.terms[i] as TermStart;
      if (start.term <= term) return { index: candidate, term: start.term };
      candidate = start.first - 1;
    }
    return this.base;
  }

  /** Appends new entries on the leader and returns the size of their records. */
  append(term: Term, kind: EntryKind, payloads: readonly Payloads[]): number {
    const bytesBefore = this.#cache.bytes;
    this.#push(makeEntries(this.last.index + 1, term, kind, payloads));
    return this.#cache.bytes - bytesBefore;
  }

  /**
   * Merges entries from the leader into the log (thesis §3.5). The log must already contain the
   * entry that precedes them.
   *
   * Entries that are already present are skipped, so a delayed or duplicate message never truncates
   * the log. At the first conflict, the existing entry and all later ones are replaced.
   *
   * @returns false, leaving the log unchanged, if an entry at or below `commit` would be replaced.
   */
  splice(entries: readonly Entry[], commit: Index): boolean {
    const firstNew = entries.findIndex((entry) => this.termAt(entry.index) !== entry.term);
    if (firstNew === -1) return true;
    const from = (entries[firstNew] as Entry).index;
    if (from <= commit) return false;
    if (from <= this.last.index) this.#truncate(from);
    this.#push(firstNew === 0 ? entries : entries.slice(firstNew));
    return true;
  }

  #truncate(from: Index): void {
    while ((this.terms.at(-1)?.first ?? 0) >= from) this.terms.pop();
    this.#cache.truncate(from);
    this.last = { index: from - 1, term: this.terms.at(-1)?.term ?? this.base.term };
    this.persisted = Math.min(this.persisted, from - 1);
    this.#firstUnwritten = Math.min(this.#firstUnwritten, from);
    this.epoch += 1;
  }

  #push(entries: readonly Entry[]): void {
    let { index, term } = this.last;
    for (const entry of entries) {
      assert(
        entry.index === index + 1 && entry.term >= term,
        'log indexes must be consecutive and terms must not decrease',
      );
      if (entry.term !== term || this.terms.length === 0) {
        this.terms.push({ term: entry.term, first: entry.index });
      }
      ({ index, term } = entry);
    }
    this.#cache.push(entries);
    this.last = { index, term };
  }

  /**
   * Returns the entries starting at `from` that fit in `bytesMax`, but at least one unless `from`
   * is past the end.
   *
   * Followers usually need the same entries, so a repeated call returns the same array. The runtime
   * can then encode the message once for all of them.
   *
   * @returns null if the entry at `from` is no longer cached.
   */
  slice(from: Index, bytesMax: number): readonly Entry[] | null {
    if (from < this.#cache.first) return null;
    const lastSlice = this.#lastSlice;
    const isReusable = lastSlice?.last === this.last && lastSlice.bytesMax === bytesMax;
    if (isReusable && lastSlice.entries[0]?.index === from) return lastSlice.entries;
    const entries = this.#cache.between(from, this.#cache.lastIndexWithin(from, bytesMax));
    this.#lastSlice = { entries, last: this.last, bytesMax };
    return entries;
  }

  /**
   * Returns the cached entries from `from` to `to`, inclusive. They may be only a suffix of the
   * range.
   */
  cached(from: Index, to: Index): readonly Entry[] {
    return this.#cache.between(from, to);
  }

  /** Returns the size of the cached records from `from` to `to`, inclusive. */
  cachedBytes(from: Index, to: Index): number {
    return this.#cache.bytesBetween(from, to);
  }

  /** Returns true if any cached entry after `index` is a client command. */
  hasCommandAfter(index: Index): boolean {
    return this.cached(index + 1, this.last.index).some(({ kind }) => kind === 'command');
  }

  /** Discards all entries up to and including `index`, which must be durable. */
  compact(index: Index): void {
    const term = this.termAt(index);
    assert(term !== null && index <= this.persisted, 'only persisted entries can be compacted');
    while ((this.terms[1]?.first ?? Number.POSITIVE_INFINITY) <= index + 1) this.terms.shift();
    const [oldest] = this.terms;
    if (index === this.last.index) this.terms = [];
    else if (oldest) this.terms[0] = { term: oldest.term, first: index + 1 };
    this.#cache.dropBefore(index + 1);
    this.base = { index, term };
    this.#lastSlice = null;
  }

  /** Discards the whole log and continues after `base`, the last entry of a durable snapshot. */
  reset(base: EntryId): void {
    this.base = base;
    this.terms = [];
    this.#cache = new EntryCache(base.index + 1, []);
    this.last = base;
    this.persisted = base.index;
    this.#firstUnwritten = base.index + 1;
    this.epoch += 1;
    this.#lastSlice = null;
  }

  /**
   * Returns the entries that have not been submitted to the disk yet, and marks them as submitted.
   */
  takeUnwritten(): readonly Entry[] {
    if (this.#firstUnwritten > this.last.index) return [];
    const entries = this.cached(this.#firstUnwritten, this.last.index);
    this.#firstUnwritten = this.last.index + 1;
    return entries;
  }

  /**
   * Advances `persisted` after a write. A write from an earlier epoch is ignored, because the
   * entries that it stored may have been replaced.
   */
  markPersisted(last: Index, epoch: number): void {
    if (epoch === this.epoch) this.persisted = Math.max(this.persisted, last);
  }

  /** Drops cached entries up to `upTo` until about `keptBytes` remain. They must be durable. */
  releaseCached(upTo: Index, keptBytes: number): void {
    this.#cache.release(upTo, keptBytes);
  }

  /**
   * Packs the entries up to `upTo`, which have been passed on for applying, and evicts the oldest
   * of them if the cache exceeds `bytesMax`. The rest stay cached for lagging followers.
   */
  trimCache(upTo: Index, bytesMax: number): void {
    this.#cache.pack(upTo);
    this.#cache.evict(upTo, bytesMax);
  }
}
