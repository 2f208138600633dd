import { assert } from '../../util/assert.ts';
import { type EntryId, type Index, ORIGIN, type Term } from '../types.ts';
import { type Entry, type EntryKind, makeEntries, type Payloads } from './entry.ts';
import { EntryCache } from './entry-cache.ts';

/** Where a term begins in the log. Terms rise along the log, so a few of these know every term. */
export type TermStart = { readonly term: Term; readonly first: Index };

/** What a log starts from: what recovery found on disk, or a log of which the disk has been handed everything. */
export type LogState = {
  readonly base: EntryId;
  readonly last: EntryId;
  readonly terms: readonly TermStart[];
  /** The newest entries, ending with `last`; may be fewer than there are. */
  readonly tail: Iterable<Entry>;
  /** How far it is on disk; all of it if left out. */
  readonly persisted?: Index;
  /** How often entries were replaced; 0 if left out. */
  readonly epoch?: number;
};

/**
 * The log as the core sees it: the term of every entry, and the newest entries themselves (the
 * window). Older entries are on disk only; the shell reads them back when somebody needs them.
 *
 *     base │ ······ on disk ······ │ window ······· stored │ not yet stored │
 *          └ first                 └ windowFirst           └ stored         └ last
 *
 * Owned and edited in place by the core.
 */
export class Log {
  /** The last entry that a snapshot stands for, or the place before the first one. */
  base: EntryId;
  last: EntryId;
  /** Everything up to here is on this server's disk. */
  persisted: Index;
  /** Where the terms begin. */
  terms: TermStart[];
  /** Changes whenever entries are replaced, so that news of an older write is recognised. */
  epoch: number;
  #cache: EntryCache;
  #firstUnwritten: Index;
  /** What was asked for last. */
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

  get first(): Index {
    return this.base.index + 1;
  }

  /** The entries in memory. Whoever looks at each of them once spares hundreds of thousands of objects. */
  get tail(): Iterable<Entry> {
    return this.#cache;
  }

  /** First index that is still in memory; `last.index + 1` if none is. */
  get firstCached(): Index {
    return this.#cache.first;
  }

  /** The term of the entry at `index`, or null if the log does not know it. */
  termAt(index: Index): Term | null {
    if (index === this.base.index) return this.base.term;
    if (index < this.base.index || index > this.last.index) return null;
    return (this.terms[this.#termStartAt(index)] as TermStart).term;
  }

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
   * The last entry at or before `index` whose term is at most `term`: the last one that a log with
   * `term` at `index` could share. Both sides of a conflict search with it, so a whole term is
   * skipped per round trip (thesis §3.5).
   */
  lastNotAfter(index: Index, term: Term): EntryId {
    if (index <= this.base.index || this.terms.length === 0) return this.base;
    let at = Math.min(index, this.last.index);
    for (let i = this.#termStartAt(at); i >= 0; i -= 1) {
      const start = this.terms[i] as TermStart;
      if (start.term <= term) return { index: at, term: start.term };
      at = start.first - 1;
    }
    return this.base;
  }

  /** Adds entries of a leader. @returns the bytes of their records. */
  append(term: Term, kind: EntryKind, payloads: readonly Payloads[]): number {
    const before = this.#cache.bytes;
    this.#push(makeEntries(this.last.index + 1, term, kind, payloads));
    return this.#cache.bytes - before;
  }

  /**
   * Attaches a leader's entries, which follow one that this log holds. Entries that are already
   * here stay; the first that differs takes the place of everything after it.
   *
   * @returns false, with nothing changed, if that would replace an entry at or below `commit`.
   * @see Raft thesis §3.5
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
   * Entries from `from` up to `bytesMax`, but at least one; none if `from` is past the end.
   * Followers mostly need the same entries, so asking again gives the same array: what is made of
   * it (the bytes of a message) need be made only once.
   *
   * @returns null if `from` is no longer in memory.
   */
  slice(from: Index, bytesMax: number): readonly Entry[] | null {
    if (from < this.#cache.first) return null;
    const lastSlice = this.#lastSlice;
    const isSame = lastSlice?.last === this.last && lastSlice.bytesMax === bytesMax;
    if (isSame && lastSlice.entries[0]?.index === from) return lastSlice.entries;
    const entries = this.#cache.between(from, this.#cache.lastIndexWithin(from, bytesMax));
    this.#lastSlice = { entries, last: this.last, bytesMax };
    return entries;
  }

  /** The entries from `from` to `to` that are in memory: the end of that range. */
  cached(from: Index, to: Index): readonly Entry[] {
    return this.#cache.between(from, to);
  }

  /** What the records of those weigh, in bytes. */
  cachedBytes(from: Index, to: Index): number {
    return this.#cache.bytesBetween(from, to);
  }

  /** True if of the entries after `index` that are in memory one is a client's. */
  hasCommandAfter(index: Index): boolean {
    return this.cached(index + 1, this.last.index).some(({ kind }) => kind === 'command');
  }

  /** Lets go of all entries up to `index`, which this log knows and has on disk. */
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

  /** Begins anew after `base`, the last entry of a snapshot that is durable: nothing else is left. */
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

  /** Entries that nobody has handed to the disk yet. Each is returned once. */
  takeUnwritten(): readonly Entry[] {
    if (this.#firstUnwritten > this.last.index) return [];
    const entries = this.cached(this.#firstUnwritten, this.last.index);
    this.#firstUnwritten = this.last.index + 1;
    return entries;
  }

  /** A write is durable. One that was decided before entries were replaced proves nothing now. */
  markPersisted(last: Index, epoch: number): void {
    if (epoch === this.epoch) this.persisted = Math.max(this.persisted, last);
  }

  /**
   * All up to `upTo` was handed over for applying: it stays in memory only for followers that are behind, and
   * only as far as `bytesMax` allows.
   */
  trimCache(upTo: Index, bytesMax: number): void {
    this.#cache.pack(upTo);
    this.#cache.evict(upTo, bytesMax);
  }
}
