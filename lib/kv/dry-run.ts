import type { Key, TxnStep } from '../protocol/client/operations.ts';
import type { ErrorReply } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { type Comparable, conditionHolds } from './conditions.ts';
import { incremented } from './counter.ts';
import type { KvDatabase } from './expiry.ts';
import { isInRange, type KeyRange, listKeys, RANGE_KEYS_MAX } from './key-range.ts';
import { expireTooLarge, rangeTooLarge } from './stored-errors.ts';

/**
 * The limit on the values that several `expire` steps of one txn write again. Without it,
 * a 3 KB request could write a 1 MiB value 128 times.
 */
const REWRITTEN_BYTES_MAX = 1 << 20;

/**
 * Returns the error that a step of a txn would produce, or null. Whether a step fails can depend on
 * the earlier ones, and writes cannot be undone, so the steps first run against an overlay.
 */
export function findStepError(database: KvDatabase, steps: readonly TxnStep[]): ErrorReply | null {
  const last = steps.findLastIndex(canFail);
  if (last < 0) return null;
  const dryRun = new DryRun(database);
  for (const step of steps.slice(0, last + 1)) {
    const error = dryRun.run(step);
    if (error) return error;
  }
  return null;
}

function canFail(step: TxnStep): boolean {
  const { op } = step;
  return op === 'increment' || op === 'expire' || op === 'delete.range' || isCount(step);
}

function isCount(step: TxnStep): step is Extract<TxnStep, { op: 'range' }> {
  return step.op === 'range' && step.countOnly;
}

/** Tracks the values and revisions that steps would write, without changing the database. */
class DryRun {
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

  run(step: TxnStep): ErrorReply | null {
    if (step.op === 'put') this.#put(step.key, step.value);
    else if (step.op === 'delete') {
      if (this.#get(step.key)) this.#delete(step.key.text);
    } else if (step.op === 'cas') {
      const isMatch = conditionHolds(this.#database, this.#get(step.key), step.expect);
      if (isMatch) this.#put(step.key, step.value);
    } else if (step.op === 'increment') {
      const value = incremented(this.#get(step.key)?.value, step);
      if (!(value instanceof Raw)) return value;
      this.#put(step.key, value);
    } else if (step.op === 'expire') return this.#rewrite(step.key);
    else if (step.op === 'delete.range' || isCount(step)) {
      const keys = this.#scan(step);
      if (keys === null) return rangeTooLarge(RANGE_KEYS_MAX);
      if (step.op === 'delete.range') for (const key of keys) this.#delete(key);
    }
    return null;
  }

  #get(key: Key): Comparable | null {
    const written = this.#written.get(key.text);
    return written === undefined ? this.#database.state.get(key) : written;
  }

  #put(key: Key, value: Raw): void {
    this.#rev += 1;
    const created = this.#get(key)?.created ?? this.#rev;
    this.#written.set(key.text, { value, rev: this.#rev, created });
    this.#putKeys.set(key.text, key);
  }

  #rewrite(key: Key): ErrorReply | null {
    const value = this.#get(key)?.value;
    if (value === undefined) return null;
    const isFirst = this.#rewrittenBytes === 0;
    this.#rewrittenBytes += value.bytes.length;
    this.#put(key, value);
    const fits = isFirst || this.#rewrittenBytes <= REWRITTEN_BYTES_MAX;
    return fits ? null : expireTooLarge(REWRITTEN_BYTES_MAX);
  }

  #delete(key: string): void {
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
    for (const { text, bytes } of this.#putKeys.values())
      if (isInRange(bytes, range)) keys.add(text);
    this.#rangeKeysLeft -= keys.size;
    if (this.#rangeKeysLeft < 0) return null;
    return [...keys].filter((key) => this.#written.get(key) !== null);
  }
}
