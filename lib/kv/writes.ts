import type { WriteCommand } from '../protocol/client/command.ts';
import type { ParsedOperation, TxnStep } from '../protocol/client/operations.ts';
import type { ErrorReply } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { conditionHolds } from './conditions.ts';
import { incremented } from './counter.ts';
import { findStepError } from './dry-run.ts';
import { expiryTime, type KvDatabase, renewSession } from './expiry.ts';
import { listKeys, RANGE_KEYS_MAX } from './key-range.ts';
import { onLeaseEnded } from './queues/cleanup.ts';
import { findQueueStepError } from './queues/dry-run.ts';
import { QUEUE_WRITE_HANDLERS } from './queues/writes.ts';
import {
  executeCount,
  executeGet,
  executeRange,
  type ResultFields,
  STEP_REPLY_BYTES,
} from './reads.ts';
import type { KvState } from './state.ts';
import {
  leaseExpired,
  leaseFull,
  rangeTooLarge,
  sessionExpired,
  txnReplyTooLarge,
} from './stored-errors.ts';
import { LEASE_KEYS_MAX, type Lease } from './tables/leases.ts';
import { expiringAt, type Lifetime, PERMANENT } from './tables/lifetime.ts';
import type { KvSession } from './tables/sessions.ts';

/**
 * The implementation of each write. A handler depends only on the command and the database, so that
 * all nodes behave identically. A condition that does not hold is a result, not an error.
 *
 * @param id The ID for a session, lease or claim that the write creates.
 * @returns The reply fields (docs/protocol.md) except `index`, or an error reply if the write had
 * no effect. A txn step must not fail, because earlier steps cannot be undone, so `findStepError`
 * has to predict every error of an operation that can be a step.
 */
type WriteHandlers = {
  readonly [Name in WriteCommand['op']]: (
    database: KvDatabase,
    command: ParsedOperation<Name>,
    id: number,
  ) => ResultFields | ErrorReply;
};

const WRITE_HANDLERS: WriteHandlers = {
  put({ state, now }, command) {
    state.put(command.key, command.value, requestedLifetime(command, now));
    return { rev: state.rev };
  },
  delete({ state }, { key }) {
    const deleted = state.delete(key);
    return { deleted, rev: state.rev };
  },
  cas(database, command) {
    const { key, expect, value } = command;
    const { state, now } = database;
    const found = state.get(key);
    const swapped = conditionHolds(database, found, expect);
    if (!swapped) return { swapped, current: found?.value, rev: state.rev };
    state.put(key, value, requestedLifetime(command, now));
    return { swapped, rev: state.rev };
  },
  increment({ state, now }, command) {
    const { key, ttl } = command;
    const found = state.get(key);
    const value = incremented(found?.value, command);
    if (!(value instanceof Raw)) return value;
    state.put(key, value, found === null && ttl !== null ? lifetimeOfTtl(ttl, now) : 'keep');
    return { value, rev: state.rev };
  },
  // The lifetime is part of the key's row and of its change, so this writes the value again.
  expire({ state, now }, { key, ttl }) {
    const found = state.get(key);
    if (found) state.put(key, found.value, lifetimeOfTtl(ttl, now));
    return { found: found !== null, rev: state.rev };
  },
  'delete.range'({ state }, range) {
    const keys = listKeys(state, range, RANGE_KEYS_MAX);
    if (keys === null) return rangeTooLarge(RANGE_KEYS_MAX);
    state.deleteAll(keys);
    return { deleted: keys.length, rev: state.rev };
  },
  txn,
  'session.open'({ sessions, now }, { ttl }, id) {
    sessions.open(id, ttl, expiryTime(now, ttl));
    return { session: id, ttl };
  },
  'session.keep': withSession((session, { now }) => renewSession(session, now)),
  'session.close': withSession((session, { sessions }) => sessions.remove(session)),
  'lease.grant'({ state, now }, { ttl }, id) {
    state.leases.grant(id, ttl, expiryTime(now, ttl));
    return { lease: id, ttl };
  },
  'lease.keep': withLease((lease, { state, now }) => {
    state.leases.renew(lease, expiryTime(now, lease.ttlMs));
  }),
  'lease.revoke': withLease((lease, { state, queues }, { unused }) => {
    state.revokeLease(lease);
    onLeaseEnded(queues, lease.id, unused ? 'unused' : 'revoked');
  }),
  ...QUEUE_WRITE_HANDLERS,
};

export function executeWrite(
  database: KvDatabase,
  command: WriteCommand,
  id: number,
): ResultFields | ErrorReply {
  return checkLeases(database.state, [command]) ?? dispatchWrite(database, command, id);
}

function dispatchWrite<Name extends WriteCommand['op']>(
  database: KvDatabase,
  command: ParsedOperation<Name>,
  id: number,
) {
  return WRITE_HANDLERS[command.op](database, command, id);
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

function withSession(change: (session: KvSession, database: KvDatabase) => void) {
  return (database: KvDatabase, { session: id }: { readonly session: number }) => {
    const session = database.sessions.find(id);
    if (!session) return sessionExpired(id);
    change(session, database);
    return { session: id, ttl: session.ttlMs };
  };
}

function withLease<Command extends { readonly lease: number }>(
  change: (lease: Lease, database: KvDatabase, command: Command) => void,
) {
  return (database: KvDatabase, command: Command) => {
    const [{ state }, id] = [database, command.lease];
    const lease = state.leases.find(id);
    if (!lease) return leaseExpired(id);
    change(lease, database, command);
    return { lease: id, ttl: lease.ttlMs, rev: state.rev };
  };
}

/** Evaluates all conditions against the state before the txn. Each step sees the earlier steps. */
function txn(database: KvDatabase, command: ParsedOperation<'txn'>): ResultFields | ErrorReply {
  const { state } = database;
  const conditions = command.if ?? [];
  const succeeded = conditions.every(({ key, expect }) =>
    conditionHolds(database, state.get(key), expect),
  );
  const steps = (succeeded ? command.then : command.else) ?? [];
  if (isReplyTooLarge(state, steps)) return txnReplyTooLarge(TXN_REPLY_BYTES);
  const error =
    checkLeases(state, steps) ??
    findQueueStepError(database.queues, steps) ??
    findStepError(database, steps);
  if (error) return error;
  return { succeeded, results: steps.map((step) => executeStep(database, step)), rev: state.rev };
}

function executeStep(database: KvDatabase, step: TxnStep): ResultFields {
  const { state } = database;
  if (step.op === 'get') return executeGet(state, step, state.isVersion4);
  if (step.op !== 'range') return dispatchWrite(database, step, 0);
  if (step.countOnly) return executeCount(state, step);
  return executeRange(state, step, STEP_REPLY_BYTES, state.isVersion4);
}

/**
 * Checks that the leases named by these writes exist and have capacity for their keys. This runs
 * before any write, so that a txn is atomic.
 */
function checkLeases(
  state: KvState,
  writes: readonly (WriteCommand | TxnStep)[],
): ErrorReply | null {
  let addedKeys: Map<number, Set<string>> | undefined;
  for (const write of writes) {
    if (!('key' in write && 'lease' in write)) continue;
    const { key, lease } = write;
    // A key that keeps its lease is already counted.
    if (lease === null || lease === 'keep') continue;
    const found = state.leases.find(lease);
    if (found === null) return leaseExpired(lease);
    addedKeys ??= new Map();
    const added = addedKeys.get(lease) ?? new Set();
    addedKeys.set(lease, added);
    if (state.values.lifetimeOf(key.bytes) !== lease) added.add(key.text);
    if (found.keys + added.size > LEASE_KEYS_MAX) return leaseFull(lease, LEASE_KEYS_MAX);
  }
  return null;
}

/**
 * The approximate limit on the total size of a txn's results. It does not apply to a txn with only
 * one reading step.
 */
const TXN_REPLY_BYTES = 1 << 20;

/**
 * Whether `steps` could produce an oversized reply. Without this check, a 2 KB request could read a
 * 1 MiB value 128 times. It runs before any write, so that a rejected txn has no effect.
 *
 * The estimate is an upper bound: a value that the txn writes counts for every step that could read
 * it.
 */
function isReplyTooLarge(state: KvState, steps: readonly TxnStep[]): boolean {
  const readSteps = steps.filter(returnsStoredData);
  if (readSteps.length < 2) return false;
  const written = new Map<string, number>();
  let writtenBytes = 0;
  for (const step of steps) {
    if (!('value' in step)) continue;
    const bytes = step.value.bytes.length;
    written.set(step.key.text, Math.max(bytes, written.get(step.key.text) ?? 0));
    writtenBytes += bytes;
  }
  let bytes = 0;
  for (const step of readSteps) {
    if ('key' in step) {
      const before = state.get(step.key)?.value.bytes.length ?? 0;
      bytes += Math.max(before, written.get(step.key.text) ?? 0);
    } else bytes += rangeBytes(state, step) + writtenBytes;
    if (bytes > TXN_REPLY_BYTES) return true;
  }
  return false;
}

function returnsStoredData(
  step: TxnStep,
): step is Extract<TxnStep, { op: 'get' | 'cas' | 'range' }> {
  return step.op === 'get' || step.op === 'cas' || (step.op === 'range' && !step.countOnly);
}

function rangeBytes(state: KvState, step: Extract<TxnStep, { op: 'range' }>): number {
  const { entries } = executeRange(state, step, STEP_REPLY_BYTES, false);
  let bytes = 0;
  for (const { key, value } of entries) bytes += key.length + (value?.bytes.length ?? 0);
  return bytes;
}
