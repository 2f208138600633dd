/** Keys: their rows (key-table.ts), their history (change-log.ts), and the operations on them (key-steps.ts). */

import type { FastGetResult } from '../../protocol/client/fast-reply.ts';
import type { Key } from '../../protocol/client/operations.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import type { Change } from '../../storage/state-machine.ts';
import type { FastPath } from '../../storage/state-machine-hooks.ts';
import { ByteSlice } from '../engine/byte-slice.ts';
import type { KeyDeadlines } from '../time/expiry-index.ts';
import type { ChangeLog } from './change-log.ts';
import {
  expiryOf,
  type KeyTable,
  type Lifetime,
  PERMANENT,
  type StoredKeyValue,
} from './key-table.ts';
import type { Lease, LeaseTable } from './leases.ts';

/** A key that exists, and its lifetime. */
export type LiveKey = { readonly key: Buffer; readonly lifetime: Lifetime };

/**
 * Keeps the keys, the change log, the leases, the TTLs and the revision consistent. Each write
 * increments the revision and adds one change. A key has the lease or TTL of its latest write.
 * Writes must run inside the state machine's transaction.
 */
export class KvState implements FastPath {
  readonly values: KeyTable;
  readonly changeLog: ChangeLog;
  readonly leases: LeaseTable;
  readonly keyDeadlines: KeyDeadlines;
  /** The revision at which cluster version 4 was enabled, or null before that. */
  version4Rev: number | null = null;
  /** Functions to call when a key is created (+1) or deleted (-1). */
  readonly keyObservers = new Set<(key: Uint8Array, delta: 1 | -1) => void>();
  #rev: number;
  /** The changes of the log entry that is being applied. */
  #changes: Change[] = [];

  constructor(
    values: KeyTable,
    changeLog: ChangeLog,
    leases: LeaseTable,
    keyDeadlines: KeyDeadlines,
    rev: number,
  ) {
    this.values = values;
    this.changeLog = changeLog;
    this.leases = leases;
    this.keyDeadlines = keyDeadlines;
    this.#rev = rev;
  }

  /** The current revision, which grows by one with each write, and jumps after a restore. */
  get rev(): number {
    return this.#rev;
  }

  /**
   * Whether the change log records lifetimes and log entry boundaries, and txn results name leases.
   * Until cluster version 4, both must have the same bytes as in the releases that wrote those entries.
   */
  get isVersion4(): boolean {
    return this.version4Rev !== null;
  }

  /** Raises the revision after a restore. Stored keys keep theirs. */
  skipTo(rev: number): void {
    if (rev <= this.#rev) return;
    this.changeLog.addGap([this.#rev, rev]);
    this.#rev = rev;
  }

  find(key: Uint8Array, found: FastGetResult): boolean {
    return this.values.find(key, found);
  }

  get(key: Key): StoredKeyValue | null {
    return this.values.get(key.bytes);
  }

  /** Returns the cluster time at which a key expires with its TTL or its lease, or null if it has neither. */
  findExpiry(key: Key, downtime = 0): number | null {
    const lifetime = this.values.lifetimeOf(key.bytes) ?? PERMANENT;
    if (lifetime === PERMANENT) return null;
    const lease = expiryOf(lifetime) === null ? this.leases.find(lifetime) : null;
    return lease ? lease.expiresAt + downtime : expiryOf(lifetime);
  }

  /** @param lifetime If it is a lease ID, the lease must exist. */
  put(key: Key, value: Raw, lifetime: Lifetime | 'keep'): void {
    this.putSlice(new ByteSlice(key.bytes), new ByteSlice(value.bytes), lifetime);
    this.#changes.push({ rev: this.#rev, key: key.text, value: value.bytes });
  }

  /** Like `put`, but does not record the change for `drainChanges`. Returns the new revision. */
  putSlice(key: ByteSlice, value: ByteSlice, lifetime: Lifetime | 'keep' = PERMANENT): number {
    this.#rev += 1;
    if (this.keyObservers.size > 0 && this.values.lifetimeOf(key.view) === null) {
      for (const observe of this.keyObservers) observe(key.view, 1);
    }
    // A blind write would not learn of a lease or TTL that it has to release.
    const mayDraft =
      lifetime === PERMANENT && this.leases.keyCount === 0 && this.keyDeadlines.count === 0;
    const previous = this.values.put(key, value, this.#rev, lifetime, mayDraft);
    const current = lifetime === 'keep' ? previous : lifetime;
    if (current !== previous) {
      this.#release(key.view, previous);
      this.#attach(key.view, current);
    }
    this.#logChange(key, value, current);
    return this.#rev;
  }

  /** Returns false, with no effect, if the key does not exist. */
  delete(key: Key): boolean {
    const lifetime = this.values.lifetimeOf(key.bytes);
    if (lifetime === null) return false;
    this.#release(key.bytes, lifetime);
    this.#remove(key);
    return true;
  }

  /** Deletes all keys of a range, which `listKeys` has returned. Each deletion is a separate change. */
  deleteAll(keys: readonly LiveKey[]): void {
    for (const { key, lifetime } of keys) {
      this.#release(key, lifetime);
      this.#remove(toKey(key));
    }
    const [first, last] = [keys[0], keys.at(-1)];
    if (first && last) this.values.emptySpans.add(first.key, last.key);
  }

  /** Deletes up to `max` keys whose TTL has ended, earliest first. */
  expireKeys(now: number, max: number): void {
    for (const bytes of this.keyDeadlines.due(now, max)) this.delete(toKey(bytes));
  }

  /** Removes a lease and deletes its keys. Each deletion is a separate change. */
  revokeLease(lease: Lease): void {
    for (const bytes of this.leases.remove(lease)) this.#remove(toKey(bytes));
  }

  /** Returns the changes since the previous call. It must be called after each log entry. */
  drainChanges(): readonly Change[] {
    const changes = this.#changes;
    this.#changes = [];
    this.values.emptySpans.clear();
    return changes;
  }

  #attach(key: Uint8Array, lifetime: Lifetime): void {
    const expiresAt = expiryOf(lifetime);
    if (expiresAt !== null) this.keyDeadlines.add(expiresAt, key);
    else if (lifetime !== PERMANENT) this.leases.attach(lifetime, key);
  }

  #release(key: Uint8Array, lifetime: Lifetime): void {
    const expiresAt = expiryOf(lifetime);
    if (expiresAt !== null) this.keyDeadlines.remove(expiresAt, key);
    else if (lifetime !== PERMANENT) this.leases.detach(lifetime, key);
  }

  #remove({ text, bytes }: Key): void {
    this.#rev += 1;
    this.values.remove(bytes);
    for (const observe of this.keyObservers) observe(bytes, -1);
    this.#logChange(new ByteSlice(bytes), null, PERMANENT);
    this.#changes.push({ rev: this.#rev, key: text, value: null });
  }

  #logChange(key: ByteSlice, value: ByteSlice | null, lifetime: Lifetime): void {
    if (!this.isVersion4) this.changeLog.add(this.#rev, key, value);
    else this.changeLog.add(this.#rev, key, value, lifetime, this.#changes.length > 0);
  }
}

function toKey(bytes: Buffer): Key {
  return { text: bytes.toString('utf8'), bytes };
}
