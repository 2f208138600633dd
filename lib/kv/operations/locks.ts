/** Locks. A lock is a queue of keys under one prefix, each with its own lease (leases.ts). The oldest holds it. */

import { toBounds } from '../../protocol/client/key-bounds.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { type KvDatabase, readLogTime } from '../database/database.ts';
import { readMetadata } from '../keys/key-table.ts';
import { expiryTime } from '../time/ttl.ts';

/** The most keys in a reply. Sessions store replies, so changing it requires a new cluster version. */
const AHEAD_KEYS_MAX = 8;

/**
 * Grants the lease `id`, creates the key that is named after it, and lists the last keys that the
 * prefix already had. A client therefore gets a free lock with one commit.
 */
export function joinLock(
  database: KvDatabase,
  { prefix, value, ttl, ifFree }: ParsedOperation<'lock.join'>,
  id: number,
): Readonly<Record<string, unknown>> {
  const { state } = database;
  const [from, to] = toBounds({ from: null, to: null, prefix: prefix.text });
  const ahead: string[] = [];
  const more = !state.values.scan([from, to, 'descending'], ({ key }) => {
    if (ahead.length === AHEAD_KEYS_MAX) return false;
    ahead.push(key.toBuffer().toString('utf8'));
    return true;
  });
  if (ifFree && ahead.length > 0) return { ahead, more, rev: state.rev };
  const text = `${prefix.text}${id}`;
  state.leases.grant(id, ttl, expiryTime(readLogTime(database), ttl));
  state.put({ text, bytes: Buffer.from(text) }, value, id);
  return { lease: id, ttl, ahead, more, rev: state.rev };
}

/** The most keys that one read examines. A waiter's predecessor is usually the second. */
const SCANNED_KEYS_MAX = 256;

type LockTurn = {
  readonly held: boolean;
  readonly ahead?: string;
  readonly more?: true;
  readonly at: number;
};

/**
 * Implements `lock.wait` without its wait (lib/server/parked/repeated-reads.ts). It searches backward for
 * an older key, so each waiter finds a different one, and a release wakes only the next waiter.
 */
export function readLockTurn(
  { state }: KvDatabase,
  { prefix, key, rev, to }: ParsedOperation<'lock.wait'>,
): LockTurn {
  const { values, rev: at } = state;
  const own = values.metadataOf(key.bytes);
  if (own?.rev !== rev) return { held: false, at };
  const [first, end] = toBounds({ from: null, to, prefix: prefix.text });
  let scanned = 0;
  let ahead: string | undefined;
  const isComplete = values.scan([first, end, 'descending'], ({ key: other, value }) => {
    const { created } = readMetadata(value.bytes, value.start);
    if (created < own.created) ahead = other.toBuffer().toString('utf8');
    return ahead === undefined && ++scanned < SCANNED_KEYS_MAX;
  });
  if (ahead !== undefined) return { held: false, ahead, at };
  return isComplete ? { held: true, at } : { held: false, more: true, at };
}
