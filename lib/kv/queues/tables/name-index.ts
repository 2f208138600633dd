import type { Table } from '../../engine/store.ts';
import { countJobs, type Queue } from '../queue.ts';
import type { QueueCatalog } from './catalog.ts';
import { fieldOffset, type RowKind, rowRange, textKey } from './rows.ts';

/** The rows of an index. Its values are never changed in place. */
export type NameRows<Value> = {
  readonly kind: RowKind;
  encode(value: Value): Buffer;
  decode(row: Buffer): Value;
  /** Returns the number of jobs that can have a name in this index, unless all can. */
  countJobs?(queue: Queue): number;
};

/** All names of one queue, as they are now and as the table has them. */
type CachedNames<Value> = {
  current: Map<string, Value>;
  stored: ReadonlyMap<string, Value>;
  /** The sum of `measureName` for `current`. */
  size: number;
  isChanged: boolean;
  /** Whether a name was looked up since the last flush. */
  isUsed: boolean;
};

/** The limit on the cached names of all queues. It also bounds the work of a flush. */
const CACHE_SIZE_MAX = 512 << 10;
/** The limit on what a read may load, and on the changes of uncached queues. Both fit, so a read never has to write. */
const HALF_SIZE = CACHE_SIZE_MAX / 2;
const NAME_OVERHEAD = 64;
/** The most rows that are read at once to fill the cache. */
const LOAD_ROWS_MAX = 1024;

/**
 * An index from the names in a queue, which are the keys or the groups of its jobs, to a few numbers:
 *
 *     KIND    u48 queue ID    name    ─►  the value
 *
 * Most names of a busy queue come and go within milliseconds, and their rows would cost more than the rest of the
 * jobs. Changes therefore stay in memory until the database is written, and so do all names of a queue with few jobs.
 * That affects no result, so the caller keeps the checksum.
 */
export class NameIndex<Value> {
  readonly #table: Table;
  readonly #rows: NameRows<Value>;
  readonly #catalog: Pick<QueueCatalog, 'findById'>;
  /** For a dry run, the real index, because the table lacks the names that are in memory. */
  readonly #base: NameIndex<Value> | undefined;
  readonly #cache = new Map<number, CachedNames<Value>>();
  #cacheSize = 0;
  /** The unwritten changes of the other queues, with null for a removal, and the sum of their `measureName`. */
  readonly #changes = new Map<number, Map<string, Value | null>>();
  #changesSize = 0;
  /** The lookups in each other queue since the last flush. */
  readonly #lookups = new Map<number, number>();

  constructor(
    table: Table,
    rows: NameRows<Value>,
    catalog: Pick<QueueCatalog, 'findById'>,
    base?: NameIndex<Value>,
  ) {
    this.#table = table;
    this.#rows = rows;
    this.#catalog = catalog;
    this.#base = base;
  }

  get(queueId: number, name: string): Value | null {
    const cached = this.#base ? null : (this.#cache.get(queueId) ?? this.#tryLoad(queueId));
    if (cached) {
      cached.isUsed = true;
      return cached.current.get(name) ?? null;
    }
    const changed = this.#changes.get(queueId)?.get(name);
    if (changed !== undefined) return changed;
    if (this.#base) return this.#base.get(queueId, name);
    const row = this.#table.get(textKey(this.#rows.kind, queueId, name));
    return row && this.#rows.decode(row);
  }

  /** Stores the value of a name, or removes the name if the value is null. */
  set(queueId: number, name: string, value: Value | null): void {
    const cached = this.#cache.get(queueId);
    if (cached === undefined) return this.#addChange(queueId, name, value);
    const countBefore = cached.current.size;
    if (value === null) cached.current.delete(name);
    else cached.current.set(name, value);
    const growth = (cached.current.size - countBefore) * measureName(name);
    cached.size += growth;
    cached.isChanged = true;
    this.#cacheSize += growth;
    if (this.#cacheSize <= CACHE_SIZE_MAX) return;
    this.#writeChanges(queueId, cached);
    this.#drop(queueId, cached);
  }

  /** Returns up to `limit` names in the order of their bytes, starting at `from`. A dry run cannot list them. */
  list(queueId: number, from: string, limit: number): readonly string[] {
    const cached = this.#cache.get(queueId);
    if (cached) return sortNames(cached.current.keys(), from).slice(0, limit);
    const [{ kind }, changes] = [this.#rows, this.#changes.get(queueId) ?? new Map()];
    const names: string[] = [];
    for (const key of this.#table.keys(textKey(kind, queueId, from), rowRange(kind, queueId)[1])) {
      const name = key.toString('utf8', fieldOffset(1));
      if (!changes.has(name) && names.push(name) >= limit) break;
    }
    const changed = [...changes.keys()].filter((name) => changes.get(name) !== null);
    return sortNames([...names, ...changed], from, names[limit - 1]).slice(0, limit);
  }

  /** Writes the changes, and forgets the queues that have not been used. It requires a transaction. */
  flush(): void {
    this.#lookups.clear();
    this.#writeOtherChanges();
    for (const [queueId, cached] of this.#cache) {
      if (cached.isChanged) this.#writeChanges(queueId, cached);
      if (!cached.isUsed) this.#drop(queueId, cached);
      cached.isUsed = false;
    }
  }

  /** Caches a queue once it has had as many lookups as it has jobs, so that reading its rows pays off. */
  #tryLoad(queueId: number): CachedNames<Value> | null {
    const lookups = (this.#lookups.get(queueId) ?? 0) + 1;
    this.#lookups.set(queueId, lookups);
    const isPowerOfTwo = (lookups & (lookups - 1)) === 0;
    const queue = isPowerOfTwo && lookups <= LOAD_ROWS_MAX && this.#catalog.findById(queueId);
    if (!queue || (this.#rows.countJobs ?? countJobs)(queue) > lookups) return null;
    const stored = new Map<string, Value>();
    let size = 0;
    for (const { key, value } of this.#table.rows(...rowRange(this.#rows.kind, queueId))) {
      const name = key.toString('utf8', fieldOffset(1));
      stored.set(name, this.#rows.decode(value));
      size += measureName(name);
      // Purged jobs can still have names.
      if (stored.size > lookups || this.#cacheSize + size > HALF_SIZE) return null;
    }
    if (this.#cacheSize > HALF_SIZE) return null;
    const cached = { current: new Map(stored), stored, size, isChanged: false, isUsed: true };
    this.#cache.set(queueId, cached);
    this.#cacheSize += size;
    for (const [name, value] of this.#changes.get(queueId) ?? []) this.set(queueId, name, value);
    this.#changes.delete(queueId);
    return cached;
  }

  #addChange(queueId: number, name: string, value: Value | null): void {
    const changes = this.#changes.getOrInsertComputed(queueId, () => new Map());
    const countBefore = changes.size;
    this.#changesSize += (changes.set(name, value).size - countBefore) * measureName(name);
    if (this.#changesSize > HALF_SIZE && !this.#base) this.#writeOtherChanges();
  }

  #writeOtherChanges(): void {
    for (const [queueId, changes] of this.#changes)
      for (const [name, value] of changes) this.#write(queueId, name, value);
    this.#changes.clear();
    this.#changesSize = 0;
  }

  #writeChanges(queueId: number, cached: CachedNames<Value>): void {
    const { current, stored } = cached;
    for (const name of stored.keys()) if (!current.has(name)) this.#write(queueId, name, null);
    for (const [name, value] of current)
      if (stored.get(name) !== value) this.#write(queueId, name, value);
    // V8 links the obsolete tables of a map to their successors, so one old table would retain all later ones.
    [cached.stored, cached.current] = [current, new Map(current)];
    cached.isChanged = false;
  }

  #drop(queueId: number, { size }: CachedNames<Value>): void {
    this.#cache.delete(queueId);
    this.#cacheSize -= size;
  }

  #write(queueId: number, name: string, value: Value | null): void {
    const key = textKey(this.#rows.kind, queueId, name);
    if (value !== null) this.#table.put(key, this.#rows.encode(value));
    // Most names end before they are written, and a tombstone would cost a write.
    else if (this.#table.get(key) !== null) this.#table.remove(key);
  }
}

/** Returns the names from `from` to `last`, in the order of their rows. That of strings differs beyond U+FFFF. */
export function sortNames(names: Iterable<string>, from = '', last?: string): readonly string[] {
  const [low, high] = [Buffer.from(from), Buffer.from(last ?? [0xff])];
  const all = Array.from(names, (name) => Buffer.from(name));
  const within = all.filter((it) => low.compare(it) <= 0 && high.compare(it) >= 0);
  return within.sort(Buffer.compare).map(String);
}

function measureName(name: string): number {
  return NAME_OVERHEAD + name.length;
}
