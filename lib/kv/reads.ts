import type { ReadCommand } from '../protocol/client/command.ts';
import type { Key, ParsedOperation, TxnStep } from '../protocol/client/operations.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  STORED_NUMBER_MAX,
} from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { type KvDatabase, remainingMs } from './expiry.ts';
import { type KeyRange, toBounds } from './key-range.ts';
import type { KvState } from './state.ts';
import { leaseExpired, rewordForClient } from './stored-errors.ts';
import type { RetainedChange } from './tables/change-log.ts';
import type { StoredKeyValue } from './tables/keys.ts';
import type { Lease } from './tables/leases.ts';
import { expiryOf, leaseOf, PERMANENT } from './tables/lifetime.ts';

/** The operation-specific fields of a reply. */
export type ResultFields = { readonly [field: string]: unknown };

/**
 * The approximate limit on key and value bytes in one reply. The item that reaches the limit is the
 * last, and the client continues after its key or rev.
 */
const MAX_REPLY_BYTES = 1 << 20;
/** The limit for a range inside a txn. It is lower because a txn can contain many ranges. */
export const STEP_REPLY_BYTES = 64 * 1024;

const READ_HANDLERS: {
  readonly [Name in ReadCommand['op']]: (
    database: KvDatabase,
    command: ParsedOperation<Name>,
  ) => ResultFields | ErrorReply;
} = {
  get(database, command) {
    const result = executeGet(database.state, command, true);
    return command.withTtl ? { ...result, ...findRemaining(database, command.key) } : result;
  },
  range: ({ state }, command) =>
    command.countOnly
      ? executeCount(state, command)
      : executeRange(state, command, MAX_REPLY_BYTES, true),
  changes: ({ state }, command) => executeChanges(state, command),
  'lease.get'(database, { lease: id }) {
    const { leases, rev } = database.state;
    // A larger ID would be truncated to that of another lease.
    const lease = id > STORED_NUMBER_MAX ? null : leases.find(id);
    if (!lease) return rewordForClient(leaseExpired(id));
    const keys = leases.keysOf(lease).map((key) => key.toString('utf8'));
    return { ...describeLease(database, lease), keys, at: rev };
  },
  'lease.list'(database, { from, limit }) {
    const leases: ResultFields[] = [];
    let more = false;
    for (const lease of database.state.leases.from(from)) {
      more = leases.length === limit;
      if (more) break;
      leases.push(describeLease(database, lease));
    }
    return { leases, more, at: database.state.rev };
  },
};

/** Executes a read against the current state. */
export function executeRead<Name extends ReadCommand['op']>(
  database: KvDatabase,
  command: ParsedOperation<Name>,
): Reply | ErrorReply {
  return { ok: true, ...READ_HANDLERS[command.op](database, command) };
}

export function isErrorReply(result: ResultFields | ErrorReply): result is ErrorReply {
  return result['ok'] === false;
}

function describeLease(database: KvDatabase, { id, ttlMs, expiresAt }: Lease): ResultFields {
  return { lease: id, ttl: ttlMs, remaining: remainingMs(database, expiresAt) };
}

/** Returns the time until a key expires with its TTL or its lease, or null if it has neither. */
function findRemaining(database: KvDatabase, key: Key): { readonly remaining: number } | null {
  const { values, leases } = database.state;
  const lifetime = values.lifetimeOf(key.bytes) ?? PERMANENT;
  const expiresAt = expiryOf(lifetime) ?? leases.find(lifetime)?.expiresAt;
  return expiresAt === undefined ? null : { remaining: remainingMs(database, expiresAt) };
}

/** @param withLease Whether the result names the key's lease (see `KvState.isVersion4`). */
export function executeGet(
  state: KvState,
  { key }: Extract<TxnStep, { op: 'get' }>,
  withLease: boolean,
): ResultFields {
  const found = state.get(key);
  if (!found) return { found: false, at: state.rev };
  return { found: true, value: found.value, ...keyMetadata(found, withLease), at: state.rev };
}

type KeyMetadata = Pick<StoredKeyValue, 'rev' | 'created' | 'version'> & {
  readonly lease?: number;
};

function keyMetadata(
  { rev, created, version, lifetime }: StoredKeyValue,
  withLease: boolean,
): KeyMetadata {
  const lease = withLease ? leaseOf(lifetime) : 0;
  return lease === 0 ? { rev, created, version } : { rev, created, version, lease };
}

type RangeEntry = { readonly key: string; readonly value?: Raw } & KeyMetadata;
/** One page of a range. `more` is true if the range has further keys. */
export type RangePage = {
  readonly entries: readonly RangeEntry[];
  readonly more: boolean;
  /** The revision at which the range was read. */
  readonly at: number;
};

/**
 * With `keysOnly`, the values are read although they are not returned. This limits the work of a
 * page, as a multiple of its size limit.
 */
const SKIPPED_BYTES_RATIO = 64;

/** @param maxBytes The approximate size limit. The first entry is returned whatever its size. */
export function executeRange(
  state: KvState,
  range: Extract<TxnStep, { op: 'range' }>,
  maxBytes: number,
  withLease: boolean,
): RangePage {
  const { limit, reverse, keysOnly } = range;
  const entries: RangeEntry[] = [];
  let more = false;
  let bytes = 0;
  for (const found of state.values.between(...toBounds(range), reverse ? 'falling' : 'rising')) {
    more = entries.length === limit || bytes >= maxBytes;
    if (more) break;
    const { value } = found;
    const key = found.key.toString('utf8');
    const metadata = keyMetadata(found, withLease);
    entries.push(keysOnly ? { key, ...metadata } : { key, value, ...metadata });
    bytes += found.key.length + value.bytes.length / (keysOnly ? SKIPPED_BYTES_RATIO : 1);
  }
  return { entries, more, at: state.rev };
}

export function executeCount(state: KvState, range: KeyRange): ResultFields {
  let count = 0;
  for (const _ of state.values.keys(...toBounds(range))) count += 1;
  return { count, at: state.rev };
}

function executeChanges(
  state: KvState,
  command: ParsedOperation<'changes'>,
): ResultFields | ErrorReply {
  const { rev, changeLog, version4Rev } = state;
  if (command.since >= rev) return { changes: [], at: rev, more: false };
  const oldest = changeLog.oldest(rev) - 1;
  if (command.since < oldest) {
    const message =
      `the changes after rev ${command.since} have been compacted; read the current keys, ` +
      'then resume from the rev of that read';
    return { ...errorReply('COMPACTED', message), oldest };
  }
  const prefix = Buffer.from(command.prefix ?? '');
  const changes: Record<string, unknown>[] = [];
  let more = false;
  let bytes = 0;
  for (const change of changeLog.changesFrom(command.since + 1, prefix)) {
    // This comes first, because the entry may continue on the next page.
    const previous = changes.at(-1);
    if (previous && change.isSameEntry) previous['continues'] = true;
    more = changes.length === command.limit || bytes >= MAX_REPLY_BYTES;
    if (more) break;
    changes.push(describeChange(change, command.withLeases));
    bytes += change.key.length + (change.value?.length ?? 0);
  }
  const hasBoundaries = version4Rev !== null && Number(changes[0]?.['rev']) > version4Rev;
  return { changes, at: rev, more, ...(hasBoundaries && { boundaries: true }) };
}

function describeChange(change: RetainedChange, withLease: boolean): Record<string, unknown> {
  const { rev, value, lifetime } = change;
  const key = change.key.toString('utf8');
  if (!value) return { rev, key, deleted: true };
  const lease = withLease ? leaseOf(lifetime) : 0;
  return { rev, key, value: new Raw(value), ...(lease !== 0 && { lease }) };
}
