/** The operations on keys that can be steps of a `txn`. The steps of queues are in queues/dry-run.ts. */

import type { Key, ParsedOperation, Step, TxnStep } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { hasApplied } from '../apply/applied-version.ts';
import { expiryTime, type KvDatabase, remainingAt } from '../apply/expiry.ts';
import type { QueueStepName } from '../queues/dry-run.ts';
import { executeCount, executeGet, type ResultFields, readStepPage } from '../reads.ts';
import { rangeTooLarge } from '../stored-errors.ts';
import { storedConditionHolds } from './conditions.ts';
import { incremented } from './counter.ts';
import { DryRun } from './dry-run.ts';
import { listKeys, RANGE_KEYS_MAX } from './key-range.ts';
import { expiringAt, type Lifetime, PERMANENT } from './lifetime.ts';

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
      state.put(step.key, step.value, requestedLifetime(step, now));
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
      state.put(key, value, requestedLifetime(step, now));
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
      const reportsTtl = ttl !== null && hasApplied(database, 'counterRemaining');
      const expiresAt = reportsTtl ? state.findExpiry(key) : null;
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
    execute: ({ state }, range) =>
      range.countOnly ? executeCount(state, range) : readStepPage(state, range).result,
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

function requestedLifetime(
  { lease, ttl }: Pick<ParsedOperation<'put'>, 'lease' | 'ttl'>,
  now: number,
): Lifetime | 'keep' {
  return lease ?? lifetimeOfTtl(ttl, now);
}

function lifetimeOfTtl(ttl: number | null, now: number): Lifetime {
  return ttl === null ? PERMANENT : expiringAt(expiryTime(now, ttl));
}
