import type { ReadCommand } from '../../protocol/client/command.ts';
import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { ParsedOperation, Step } from '../../protocol/client/operations.ts';
import { type ErrorReply, type Reply, STORED_NUMBER_MAX } from '../../protocol/client/request.ts';
import { findExpiry, type KvDatabase, toClusterTime } from '../database/database.ts';
import { finishSteps } from '../engine/store.ts';
import { readChanges } from '../keys/changes-read.ts';
import { leaseOf } from '../keys/key-table.ts';
import type { Lease } from '../keys/leases.ts';
import { MAX_REPLY_BYTES, type RangePage, readRangePage } from '../keys/range-page.ts';
import type { KvState } from '../keys/state.ts';
import { QUEUE_READ_HANDLERS } from '../queues/reads.ts';
import { defaultStepLimit } from '../stored-entries/applied-version.ts';
import { leaseExpired, rewordForClient } from '../stored-errors.ts';
import { remainingAt, remainingMs } from '../time/ttl.ts';
import { readLockTurn } from './locks.ts';

/** The operation-specific fields of a reply. */
export type ResultFields = { readonly [field: string]: unknown };

/** The limit for a range inside a txn. It is lower because a txn can contain many ranges. */
const STEP_REPLY_BYTES = 64 * 1024;

const READ_HANDLERS: {
  readonly [Name in ReadCommand['op']]: (
    database: KvDatabase,
    command: ParsedOperation<Name>,
  ) => ResultFields | ErrorReply;
} = {
  get(database, command) {
    const result = executeGet(database.state, command, true);
    const expiresAt = command.withTtl ? findExpiry(database, command.key) : null;
    return expiresAt === null ? result : { ...result, remaining: remainingMs(database, expiresAt) };
  },
  range: ({ state }, command) =>
    command.countOnly
      ? executeCount(state, command)
      : readRangePage(state, command, MAX_REPLY_BYTES, true).result,
  changes: ({ state }, command) => finishSteps(readChanges(state, command)),
  'lease.get'(database, { lease: id }) {
    const { leases, rev } = database.state;
    // A larger ID would be truncated to that of another lease.
    const lease = id > STORED_NUMBER_MAX ? null : leases.find(id);
    if (!lease) return rewordForClient(leaseExpired(id));
    const keys = leases.keysOf(lease).map((key) => key.toString('utf8'));
    return { ...describeLease(database, lease), keys, at: rev };
  },
  'lease.list'(database, { from, limit }) {
    const found = [...Iterator.from(database.state.leases.from(from)).take(limit + 1)];
    const leases = found.slice(0, limit).map((lease) => describeLease(database, lease));
    return { leases, more: found.length > limit, at: database.state.rev };
  },
  'lock.wait': readLockTurn,
  ...QUEUE_READ_HANDLERS,
};

export function executeRead<Name extends ReadCommand['op']>(
  database: KvDatabase,
  command: ParsedOperation<Name>,
): Reply | ErrorReply {
  const error = database.queues.rules.findUpgradeError(database.queues, command);
  return error ?? { ok: true, ...READ_HANDLERS[command.op](database, command) };
}

export function isErrorReply(result: ResultFields | ErrorReply): result is ErrorReply {
  return result['ok'] === false;
}

function describeLease(database: KvDatabase, { id, ttlMs, expiresAt }: Lease): ResultFields {
  return {
    lease: id,
    ttl: ttlMs,
    remaining: remainingMs(database, toClusterTime(database, expiresAt)),
  };
}

/** @param withLease Whether the result names the key's lease (see `KvState.isVersion4`). */
export function executeGet(state: KvState, { key }: Step<'get'>, withLease: boolean): ResultFields {
  const found = state.get(key);
  if (!found) return { found: false, at: state.rev };
  const { value, rev, created, version, lifetime } = found;
  const lease = withLease ? leaseOf(lifetime) : 0;
  return {
    found: true,
    value,
    rev,
    created,
    version,
    ...(lease !== 0 && { lease }),
    at: state.rev,
  };
}

/** Like a `get` with `withTtl`, but with the same result on every node. */
export function executeLoggedGet(
  database: KvDatabase,
  { key }: ParsedOperation<'get.logged'>,
): ResultFields {
  const { state, now } = database;
  const result = executeGet(state, { op: 'get', key }, true);
  const expiresAt = findExpiry(database, key);
  return expiresAt === null ? result : { ...result, remaining: remainingAt(now, expiresAt) };
}

/** Reads a range that is a step of a txn. The txn has checked the size of a whole one. */
export function readStepPage(database: KvDatabase, range: Step<'range'>): RangePage {
  const { state } = database;
  if (isWholeRange(database, range)) return readRangePage(state, range, Infinity, true);
  const limit = Math.min(range.limit, defaultStepLimit(database));
  return readRangePage(state, { ...range, limit }, STEP_REPLY_BYTES, state.isVersion4);
}

/** Returns whether a step must return all of its keys. */
export function isWholeRange(database: KvDatabase, { limit }: Step<'range'>): boolean {
  return limit === Infinity && defaultStepLimit(database) === Infinity;
}

export function executeCount(state: KvState, range: KeyRange): ResultFields {
  let count = 0;
  state.values.scan(toBounds(range), () => {
    count += 1;
    return true;
  });
  return { count, at: state.rev };
}
