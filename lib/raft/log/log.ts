import { assert } from '../../util/assert.ts';
import { type EntryId, type Index, ORIGIN, type Term } from '../types.ts';
import { type Entry, type EntryKind, makeRun, type Payloads } from './entry.ts';
import { Window } from './entry-cache.ts';

/** Where a term begins in the log. Terms rise along the log, so a few of these know every term. */
export type TermStart = { readonly term: Term; readonly first: Index };

/** What a log starts from: what recovery found on disk, or a log of which the disk has been handed everything. */
export type LogImage = {
  readonly base: EntryId;
  readonly last: EntryId;
  readonly terms: readonly TermStart[];
  /** The newest entries, ending with `last`; may be fewer than there are. */
  readonly tail: Iterable<Entry>;
  /** How far it is on disk; all of it if left out. */
  readonly stored?: Index;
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
  stored: Index;
  /** Where the terms begin. */
  terms: TermStart[];
  /** Changes whenever entries are replaced, so that news of an older write is recognised. */
  epoch: number;
  #window: Window;
  #unwritten: Index;
  /** What was asked for last. */
  #sliced: { entries: readonly Entry[]; last: EntryId; bytesMax: number } | null = null;

  constructor(image: LogImage = { base: ORIGIN, last: ORIGIN, terms: [], tail: [] }) {
    this.base = image.base;
    this.terms = [...image.terms];
    const tail = [...image.tail];
    this.#window = new Window(image.last.index - tail.length + 1, tail);
    this.last = image.last;
    this.stored = image.stored ?? image.last.index;
    this.#unwritten = image.last.index + 1;
    this.epoch = image.epoch ?? 0;
  }

  get first(): Index {
    return this.base.index + 1;
  }

  /** The entries in memory. Whoever looks at each of them once spares hundreds of thousands of objects. */
  get tail(): Iterable<Entry> {
    return this.#window;
  }

  /** First index that is still in memory; `last.index + 1` if none is. */
  get windowFirst(): Index {
    return this.#window.first;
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
    const before = this.#window.bytes;
    this.#push(makeRun(this.last.index + 1, term, kind, payloads));
    return this.#window.bytes - before;
  }

  /**
   * Attaches a leader's entries, which follow one that this log holds. Entries that are already
   * here stay; the first that differs takes the place of everything after it.
   *
   * @returns false, with nothing changed, if that would replace an entry at or below `commit`.
   * @see Raft thesis §3.5
   */
  splice(entries: readonly Entry[], commit: Index): boolean {
    const news = entries.findIndex((entry) => this.termAt(entry.index) !== entry.term);
    if (news === -1) return true;
    const from = (entries[news] as Entry).index;
    if (from <= commit) return false;
    if (from <= this.last.index) this.#truncate(from);
    this.#push(news === 0 ? entries : entries.slice(news));
    return true;
  }

  #truncate(from: Index): void {
    while ((this.terms.at(-1)?.first ?? 0) >= from) this.terms.pop();
    this.#window.truncate(from);
    this.last = { index: from - 1, term: this.terms.at(-1)?.term ?? this.base.term };
    this.stored = Math.min(this.stored, from - 1);
    this.#unwritten = Math.min(this.#unwritten, from);
    this.epoch += 1;
  }

  #push(entries: readonly Entry[]): void {
    let { index, term } = this.last;
    for (const entry of entries) {
      assert(entry.index === index + 1 && entry.term >= term, 'no gaps, and terms never fall');
      if (entry.term !== term || this.terms.length === 0) {
        this.terms.push({ term: entry.term, first: entry.index });
      }
      ({ index, term } = entry);
    }
    this.#window.push(entries);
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
    if (from < this.#window.first) return null;
    const sliced = this.#sliced;
    const isSame = sliced?.last === this.last && sliced.bytesMax === bytesMax;
    if (isSame && sliced.entries[0]?.index === from) return sliced.entries;
    const entries = this.#window.between(from, this.#window.endWithin(from, bytesMax));
    this.#sliced = { entries, last: this.last, bytesMax };
    return entries;
  }

  /** The entries from `from` to `to` that are in memory: the end of that range. */
  held(from: Index, to: Index): readonly Entry[] {
    return this.#window.between(from, to);
  }

  /** What the records of those weigh, in bytes. */
  heldBytes(from: Index, to: Index): number {
    return this.#window.bytesBetween(from, to);
  }

  /** True if of the entries after `index` that are in memory one is a client's. */
  hasCommandAfter(index: Index): boolean {
    return this.held(index + 1, this.last.index).some(({ kind }) => kind === 'command');
  }

  /** Lets go of all entries up to `index`, which this log knows and has on disk. */
  compact(index: Index): void {
    const term = this.termAt(index);
    assert(term !== null && index <= this.stored, 'only what is stored can be compacted');
    while ((this.terms[1]?.first ?? Number.POSITIVE_INFINITY) <= index + 1) this.terms.shift();
    const [oldest] = this.terms;
    if (index === this.last.index) this.terms = [];
    else if (oldest) this.terms[0] = { term: oldest.term, first: index + 1 };
    this.#window.dropBefore(index + 1);
    this.base = { index, term };
    this.#sliced = null;
  }

  /** Begins anew after `base`, the last entry of a snapshot that is durable: nothing else is left. */
  restart(base: EntryId): void {
    this.base = base;
    this.terms = [];
    this.#window = new Window(base.index + 1, []);
    this.last = base;
    this.stored = base.index;
    this.#unwritten = base.index + 1;
    this.epoch += 1;
    this.#sliced = null;
  }

  /** Entries that nobody has handed to the disk yet. Each is returned once. */
  takeUnwritten(): readonly Entry[] {
    if (this.#unwritten > this.last.index) return [];
    const entries = this.held(this.#unwritten, this.last.index);
    this.#unwritten = this.last.index + 1;
    return entries;
  }

  /** A write is durable. One that was decided before entries were replaced proves nothing now. */
  markStored(last: Index, epoch: number): void {
    if (epoch === this.epoch) this.stored = Math.max(this.stored, last);
  }

  /**
   * All up to `upTo` was handed over for applying: it stays in memory only for followers that are behind, and
   * only as far as `bytesMax` allows.
   */
  settle(upTo: Index, bytesMax: number): void {
    this.#window.settle(upTo);
    this.#window.evict(upTo, bytesMax);
  }
}
