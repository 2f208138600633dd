/** The operations on keys that can be steps of a `txn`. The steps of queues are in ../queues/dry-run.ts. */

import { isInt64, readInteger } from '../../protocol/client/int64.ts';
import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { Expectation, Key, Step, TxnStep } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { sameValue } from '../../protocol/msgpack/equal.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { Span } from '../../protocol/msgpack/span.ts';
import { writeInteger } from '../../protocol/typed-json/formats.ts';
import { findExpiry, type KvDatabase } from '../database/database.ts';
import { expiringAt, type Lifetime, PERMANENT, type StoredKeyValue } from '../keys/key-table.ts';
import { isInBounds, listKeys, RANGE_KEYS_MAX } from '../keys/range-page.ts';
import type { QueueStepName } from '../queues/dry-run.ts';
import { equalityRules, reportsCounterTtl } from '../stored-entries/applied-version.ts';
import { counterOverflow, expireTooLarge, notAnInteger, rangeTooLarge } from '../stored-errors.ts';
import { expiryTime, remainingAt } from '../time/ttl.ts';
import { executeCount, executeGet, type ResultFields, readStepPage } from './reads.ts';

export type KeyStepName = Exclude<TxnStep['op'], QueueStepName>;

/** Everything that the database knows about one kind of step. */
export type KeyStep<Args = TxnStep> = {
  /** Runs the step, or the same write outside a txn. See `WriteHandlers` in writes.ts. */
  readonly execute: (database: KvDatabase, step: Args) => ResultFields | ErrorReply;
  /**
   * Repeats the effect of `execute` on the dry run, and returns the error that it would produce. A
   * step must not fail once a txn runs, because the earlier steps cannot be undone.
   */
  readonly predict: (dryRun: DryRun, step: Args) => ErrorReply | null;
  /** Whether `predict` can return an error. A txn without such a step needs no dry run. */
  readonly canFail: (step: Args) => boolean;
  /** The key or range whose stored values the result can contain. The size of a reply is limited. */
  readonly returns: (step: Args) => Key | Step<'range'> | null;
};

export const KEY_STEPS: { readonly [Name in KeyStepName]: KeyStep<Step<Name>> } = {
  put: {
    execute({ state, now }, step) {
      state.put(step.key, step.value, step.lease ?? lifetimeOfTtl(step.ttl, now));
      return { rev: state.rev };
    },
    predict: (dryRun, { key, value }) => dryRun.put(key, value),
    canFail: () => false,
    returns: () => null,
  },
  get: {
    execute: ({ state }, step) => executeGet(state, step, state.isVersion4),
    predict: () => null,
    canFail: () => false,
    returns: ({ key }) => key,
  },
  delete: {
    execute({ state }, { key }) {
      const deleted = state.delete(key);
      return { deleted, rev: state.rev };
    },
    predict: (dryRun, { key }) => dryRun.delete(key),
    canFail: () => false,
    returns: () => null,
  },
  cas: {
    execute(database, step) {
      const { key, expect, value } = step;
      const { state, now } = database;
      const swapped = storedConditionHolds(database, key, expect);
      if (!swapped) return { swapped, current: state.get(key)?.value, rev: state.rev };
      state.put(key, value, step.lease ?? lifetimeOfTtl(step.ttl, now));
      return { swapped, rev: state.rev };
    },
    predict: (dryRun, { key, expect, value }) =>
      dryRun.matches(key, expect) ? dryRun.put(key, value) : null,
    canFail: () => false,
    returns: ({ key }) => key,
  },
  increment: {
    execute(database, step) {
      const { key, ttl } = step;
      const { state, now } = database;
      const found = state.get(key);
      const value = incremented(found?.value, step);
      if (!(value instanceof Raw)) return value;
      state.put(key, value, found === null && ttl !== null ? lifetimeOfTtl(ttl, now) : 'keep');
      const reportsTtl = ttl !== null && reportsCounterTtl(database);
      const expiresAt = reportsTtl ? findExpiry(database, key) : null;
      if (expiresAt === null) return { value, rev: state.rev };
      // The leader makes log time current before it proposes a write with a TTL.
      return { value, remaining: remainingAt(now, expiresAt), rev: state.rev };
    },
    predict(dryRun, step) {
      const value = incremented(dryRun.get(step.key)?.value, step);
      return value instanceof Raw ? dryRun.put(step.key, value) : value;
    },
    canFail: () => true,
    returns: () => null,
  },
  // The lifetime is part of the key's row and of its change, so this writes the value again.
  expire: {
    execute({ state, now }, { key, ttl }) {
      const found = state.get(key);
      if (found) state.put(key, found.value, lifetimeOfTtl(ttl, now));
      return { found: found !== null, rev: state.rev };
    },
    predict: (dryRun, { key }) => dryRun.rewrite(key),
    canFail: () => true,
    returns: () => null,
  },
  range: {
    execute: (database, range) =>
      range.countOnly ? executeCount(database.state, range) : readStepPage(database, range).result,
    predict: (dryRun, range) => (range.countOnly ? dryRun.count(range) : null),
    canFail: ({ countOnly }) => countOnly,
    returns: (range) => (range.countOnly ? null : range),
  },
  'delete.range': {
    execute({ state }, range) {
      const keys = listKeys(state, range, RANGE_KEYS_MAX);
      if (keys === null) return rangeTooLarge(RANGE_KEYS_MAX);
      state.deleteAll(keys);
      return { deleted: keys.length, rev: state.rev };
    },
    predict: (dryRun, range) => dryRun.deleteRange(range),
    canFail: () => true,
    returns: () => null,
  },
};

const KEY_STEPS_BY_NAME = new Map(Object.entries(KEY_STEPS)) as ReadonlyMap<string, KeyStep>;

/** Returns undefined for a step of a queue. Pass the result only steps that have the same `op`. */
export function findKeyStep({ op }: { readonly op: string }): KeyStep | undefined {
  return KEY_STEPS_BY_NAME.get(op);
}

/**
 * Returns the error that a step on keys would produce, or null. Whether a step fails can depend on
 * the earlier ones, and writes cannot be undone, so the steps first run against an overlay.
 */
export function findStepError(database: KvDatabase, steps: readonly TxnStep[]): ErrorReply | null {
  const last = steps.findLastIndex((step) => findKeyStep(step)?.canFail(step));
  if (last < 0) return null;
  const dryRun = new DryRun(database);
  for (const step of steps.slice(0, last + 1)) {
    const error = findKeyStep(step)?.predict(dryRun, step);
    if (error) return error;
  }
  return null;
}

function lifetimeOfTtl(ttl: number | null, now: number): Lifetime {
  return ttl === null ? PERMANENT : expiringAt(expiryTime(now, ttl));
}

/** The part of a key that a condition can test. */
type Comparable = Pick<StoredKeyValue, 'value' | 'rev' | 'created'>;

/** Evaluates the condition of a `cas` or `txn`. `found` is null if the key does not exist. */
function conditionHolds(
  database: KvDatabase,
  found: Comparable | null,
  expect: Expectation,
): boolean {
  if (expect.kind !== 'value') return metadataMatches(found, expect);
  return found !== null && sameValue(found.value, expect.value, equalityRules(database));
}

/** Evaluates a condition on a key of the database. Only a condition on the value reads that. */
export function storedConditionHolds(database: KvDatabase, key: Key, expect: Expectation): boolean {
  const { state } = database;
  if (expect.kind === 'value') return conditionHolds(database, state.get(key), expect);
  return metadataMatches(state.values.metadataOf(key.bytes), expect);
}

function metadataMatches(
  found: Omit<Comparable, 'value'> | null,
  expect: Exclude<Expectation, { kind: 'value' }>,
): boolean {
  return expect.kind === 'absent' ? found === null : found?.[expect.kind] === expect.rev;
}

/**
 * Returns the value of a key after `increment`, in the shortest msgpack integer format.
 * @param current Undefined if the key does not exist.
 */
function incremented(current: Raw | undefined, { key, by }: Step<'increment'>): Raw | ErrorReply {
  const value = current === undefined ? 0n : readInteger(Span.of(current.bytes));
  if (value === null) return notAnInteger(key.text);
  const step = by ?? 1n;
  const sum = value + step;
  return isInt64(sum) ? new Raw(writeInteger(sum)) : counterOverflow(key.text, value, step);
}

/**
 * The limit on the values that several `expire` steps of one txn write again. Without it,
 * a 3 KB request could write a 1 MiB value 128 times.
 */
const REWRITTEN_BYTES_MAX = 1 << 20;

/**
 * Tracks the values and revisions that the steps of a txn would write, without changing the
 * database. Each method that imitates a step returns the error that the step would produce, or null.
 */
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
