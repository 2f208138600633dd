import type { WriteCommand } from '../../protocol/client/command.ts';
import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { Key, ParsedOperation, Step, TxnStep } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { type KvDatabase, readLogTime } from '../database/database.ts';
import { LEASE_KEYS_MAX, type Lease } from '../keys/leases.ts';
import { isInBounds, RANGE_KEYS_MAX, type RangePage, readRangePage } from '../keys/range-page.ts';
import type { KvState } from '../keys/state.ts';
import { onLeaseEnded } from '../queues/cleanup/cleanup.ts';
import { findQueueStepError, rejectSteps } from '../queues/dry-run.ts';
import { QUEUE_WRITE_HANDLERS } from '../queues/writes.ts';
import { type KvSession, renewSession } from '../sessions/sessions.ts';
import {
  leaseExpired,
  leaseFull,
  leaseShareUsed,
  sessionExpired,
  txnRangesTooLarge,
  txnReplyTooLarge,
} from '../stored-errors.ts';
import { expiryTime } from '../time/ttl.ts';
import {
  findKeyStep,
  findStepError,
  KEY_STEPS,
  type KeyStepName,
  storedConditionHolds,
} from './key-steps.ts';
import { joinLock } from './locks.ts';
import { executeLoggedGet, isWholeRange, type ResultFields, readStepPage } from './reads.ts';

/**
 * The implementation of each write that is not in `KEY_STEPS`. A handler depends only on the command
 * and the database, so that all nodes behave identically. A condition that does not hold is a
 * result, not an error.
 */
type WriteHandlers = {
  readonly [Name in Exclude<WriteCommand['op'], KeyStepName>]: Handler<ParsedOperation<Name>>;
};

/**
 * @param id The ID for a session, lease or claim that the write creates.
 * @returns The reply fields (docs/api/operations.md) except `index`, or an error reply if the write had
 * no effect.
 */
type Handler<Command> = (
  database: KvDatabase,
  command: Command,
  id: number,
) => ResultFields | ErrorReply;

const WRITE_HANDLERS: WriteHandlers = {
  txn,
  'get.logged': executeLoggedGet,
  'session.open': openSession,
  'session.keep': withSession((session, database) => renewSession(session, readLogTime(database))),
  'session.close': withSession((session, { sessions }) => sessions.remove(session)),
  'lease.grant'(database, { ttl, owner, leasesMax }, id) {
    const { leases } = database.state;
    // The limit is part of the request, because the setting may differ between nodes.
    if (
      owner !== null &&
      leasesMax !== null &&
      !leases.owners.hasRoom(owner, leases.count, leasesMax)
    )
      return leaseShareUsed(leases.owners.count(owner), leasesMax);
    leases.grant(id, ttl, expiryTime(readLogTime(database), ttl), owner ?? 0);
    return { lease: id, ttl };
  },
  'lease.keep': withLease((lease, database) => {
    database.state.leases.renew(lease, expiryTime(readLogTime(database), lease.ttlMs));
  }),
  'lease.revoke': withLease((lease, database, { unused, deleteKey, crashed }) => {
    database.state.revokeLease(lease);
    if (deleteKey !== null) database.state.delete(deleteKey);
    onLeaseEnded(database, lease.id, crashed ? 'expired' : unused ? 'unused' : 'revoked');
  }),
  'lock.join': joinLock,
  ...QUEUE_WRITE_HANDLERS,
};

const HANDLERS: ReadonlyMap<string, Handler<never>> = new Map<string, Handler<never>>([
  ...Object.entries(WRITE_HANDLERS),
  ...Object.entries(KEY_STEPS).map(([op, { execute }]) => [op, execute] as const),
]);

export function executeWrite(
  database: KvDatabase,
  command: WriteCommand,
  id: number,
): ResultFields | ErrorReply {
  return checkLeases(database.state, [command]) ?? dispatch(database, command, id);
}

function dispatch(
  database: KvDatabase,
  command: WriteCommand | TxnStep,
  id: number,
): ResultFields | ErrorReply {
  const handler = HANDLERS.get(command.op) as Handler<WriteCommand | TxnStep>;
  return handler(database, command, id);
}

/**
 * Opens a session, or renews one that its offer has already opened. An offered session cannot expire
 * before its offer does. Otherwise a delayed copy of this request could open it again without its
 * cached replies, and the copies of its writes would apply twice.
 */
function openSession(
  database: KvDatabase,
  { ttl, offer, offeredAt }: ParsedOperation<'session.open'>,
  newId: number,
): ResultFields | ErrorReply {
  const [{ sessions }, now] = [database, readLogTime(database)];
  const [id, validFrom] = [offer ?? newId, offeredAt ?? now];
  const existing = offer === null ? null : sessions.find(id);
  if (existing) renewSession(existing, now);
  else if (now >= validFrom + ttl) return sessionExpired(id);
  else sessions.open(id, ttl, expiryTime(Math.max(now, validFrom), ttl));
  return { session: id, ttl: existing?.ttlMs ?? ttl };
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
    storedConditionHolds(database, key, expect),
  );
  const steps = (succeeded ? command.then : command.else) ?? [];
  const wholePages = readWholeRanges(database, steps);
  if (wholePages === null) return txnRangesTooLarge(RANGE_KEYS_MAX, TXN_REPLY_BYTES);
  const pages = readPagesWithinLimit(database, steps, wholePages);
  if (pages === null) return txnReplyTooLarge(TXN_REPLY_BYTES);
  const error =
    checkLeases(state, steps) ??
    findQueueStepError(database, steps) ??
    findStepError(database, steps);
  if (error) return rejectSteps(database, steps, error);
  const writes: TxnStep[] = [];
  const results = steps.map((step) => {
    const { rev } = state;
    const page = pages.get(step);
    if (page && !mayChangeRange(writes, step as Step<'range'>)) return { ...page.result, at: rev };
    const result = dispatch(database, step, 0);
    if (state.rev !== rev) writes.push(step);
    return result;
  });
  return { succeeded, results, rev: state.rev };
}

/** Returns whether a range has to be read again after these steps. A range delete always counts. */
function mayChangeRange(writes: readonly TxnStep[], range: KeyRange): boolean {
  if (writes.length === 0) return false;
  const bounds = toBounds(range);
  return writes.some(
    (write) => !('key' in write && write.key) || isInBounds(write.key.bytes, bounds),
  );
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
    const added = addedKeys.getOrInsertComputed(lease, () => new Set());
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

type StepPages = ReadonlyMap<TxnStep, RangePage>;
const NO_PAGES: StepPages = new Map();

/** Reads the ranges that have no limit before any write. Returns null if they do not fit in a reply. */
function readWholeRanges(database: KvDatabase, steps: readonly TxnStep[]): StepPages | null {
  let pages: Map<TxnStep, RangePage> | undefined;
  let [limit, bytes] = [RANGE_KEYS_MAX, TXN_REPLY_BYTES];
  for (const step of steps) {
    if (step.op !== 'range' || step.countOnly || !isWholeRange(database, step)) continue;
    const page = readRangePage(database.state, { ...step, limit }, bytes, true);
    if (page.result.more) return null;
    limit -= page.count;
    bytes -= page.size;
    pages ??= new Map();
    pages.set(step, page);
  }
  return pages ?? NO_PAGES;
}

/**
 * Returns null if `steps` could produce an oversized reply, and otherwise the ranges that it has read
 * to find that out. Without this check, a 2 KB request could read a 1 MiB value 128 times. It runs
 * before any write, so that a rejected txn has no effect.
 *
 * The estimate is an upper bound: a value that the txn writes counts for every step that could read
 * it.
 */
function readPagesWithinLimit(
  database: KvDatabase,
  steps: readonly TxnStep[],
  wholePages: StepPages,
): StepPages | null {
  const sources: (Key | Step<'range'>)[] = [];
  for (const step of steps) {
    const source = findKeyStep(step)?.returns(step);
    if (source) sources.push(source);
  }
  if (sources.length < 2) return wholePages;
  const written = new Map<string, number>();
  let writtenBytes = 0;
  for (const step of steps) {
    if (!('value' in step)) continue;
    const bytes = step.value.bytes.length;
    written.set(step.key.text, Math.max(bytes, written.get(step.key.text) ?? 0));
    writtenBytes += bytes;
  }
  const pages = new Map<TxnStep, RangePage>();
  let bytes = 0;
  for (const source of sources) {
    if ('text' in source) {
      const before = database.state.values.valueBytesOf(source.bytes);
      bytes += Math.max(before, written.get(source.text) ?? 0);
    } else {
      const page = wholePages.get(source) ?? readStepPage(database, source);
      pages.set(source, page);
      bytes += page.size + writtenBytes;
    }
    if (bytes > TXN_REPLY_BYTES) return null;
  }
  return pages;
}
