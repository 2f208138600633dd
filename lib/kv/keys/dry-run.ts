import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { Expectation, Key } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { KvDatabase } from '../apply/expiry.ts';
import { expireTooLarge, rangeTooLarge } from '../stored-errors.ts';
import { type Comparable, conditionHolds, storedConditionHolds } from './conditions.ts';
import { isInBounds, listKeys, RANGE_KEYS_MAX } from './key-range.ts';

/**
 * The limit on the values that several `expire` steps of one txn write again. Without it,
 * a 3 KB request could write a 1 MiB value 128 times.
 */
const REWRITTEN_BYTES_MAX = 1 << 20;

/**
 * Tracks the values and revisions that the steps of a txn would write, without changing the
 * database. Each method that imitates a step returns the error that the step would produce, or null.
 */
export class DryRun {
  readonly #database: KvDatabase;
  /** The keys that the steps have written. Null marks a deleted key. */
  readonly #written = new Map<string, Comparable | null>();
  /** The written keys that a range must also cover, since they may not be in the database. */
  readonly #putKeys = new Map<string, Key>();
  #rev: number;
  #rangeKeysLeft = RANGE_KEYS_MAX;
  #rewrittenBytes = 0;

  constructor(database: KvDatabase) {
    this.#database = database;
    this.#rev = database.state.rev;
  }

  get(key: Key): Comparable | null {
    const written = this.#written.get(key.text);
    return written === undefined ? this.#database.state.get(key) : written;
  }

  matches(key: Key, expect: Expectation): boolean {
    const written = this.#written.get(key.text);
    if (written === undefined) return storedConditionHolds(this.#database, key, expect);
    return conditionHolds(this.#database, written, expect);
  }

  /** Like `get`, but does not read a stored value. */
  #getMetadata(key: Key): Omit<Comparable, 'value'> | null {
    const written = this.#written.get(key.text);
    return written === undefined ? this.#database.state.values.metadataOf(key.bytes) : written;
  }

  put(key: Key, value: Raw): null {
    this.#rev += 1;
    const created = this.#getMetadata(key)?.created ?? this.#rev;
    this.#written.set(key.text, { value, rev: this.#rev, created });
    this.#putKeys.set(key.text, key);
    return null;
  }

  /** Writes the value of a key again, if the key exists. */
  rewrite(key: Key): ErrorReply | null {
    const value = this.get(key)?.value;
    if (value === undefined) return null;
    const isFirst = this.#rewrittenBytes === 0;
    this.#rewrittenBytes += value.bytes.length;
    this.put(key, value);
    const fits = isFirst || this.#rewrittenBytes <= REWRITTEN_BYTES_MAX;
    return fits ? null : expireTooLarge(REWRITTEN_BYTES_MAX);
  }

  delete(key: Key): null {
    if (this.#getMetadata(key)) this.#markDeleted(key.text);
    return null;
  }

  deleteRange(range: KeyRange): ErrorReply | null {
    const keys = this.#scan(range);
    if (keys === null) return rangeTooLarge(RANGE_KEYS_MAX);
    for (const key of keys) this.#markDeleted(key);
    return null;
  }

  count(range: KeyRange): ErrorReply | null {
    return this.#scan(range) === null ? rangeTooLarge(RANGE_KEYS_MAX) : null;
  }

  #markDeleted(key: string): void {
    this.#rev += 1;
    this.#written.set(key, null);
  }

  /**
   * Returns the keys that exist in a range, or null if the limit is exceeded. A key that an earlier
   * step deleted counts again, because the scan still has to pass it.
   */
  #scan(range: KeyRange): readonly string[] | null {
    const stored = listKeys(this.#database.state, range, this.#rangeKeysLeft);
    if (stored === null) return null;
    const keys = new Set(stored.map(({ key }) => key.toString('utf8')));
    const bounds = toBounds(range);
    for (const { text, bytes } of this.#putKeys.values())
      if (isInBounds(bytes, bounds)) keys.add(text);
    this.#rangeKeysLeft -= keys.size;
    if (this.#rangeKeysLeft < 0) return null;
    return [...keys].filter((key) => this.#written.get(key) !== null);
  }
}
