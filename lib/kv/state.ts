import type { FastGetResult } from '../protocol/client/fast-reply.ts';
import type { Key, LeaseOption } from '../protocol/client/operations.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';
import type { Change, FastPath } from '../storage/state-machine.ts';
import { ByteSlice } from './engine/byte-slice.ts';
import type { ChangeLog } from './tables/change-log.ts';
import type { KeyTable, StoredKeyValue } from './tables/keys.ts';
import type { Lease, LeaseTable } from './tables/leases.ts';

/**
 * Keeps the keys, the change log, the leases and the revision consistent. Each write increments the
 * revision and adds one change. A key is attached to the lease of its latest write. Writes must run
 * inside the state machine's transaction.
 */
export class KvState implements FastPath {
  readonly values: KeyTable;
  readonly changeLog: ChangeLog;
  readonly leases: LeaseTable;
  #rev: number;
  #changes: Change[] = [];

  constructor(values: KeyTable, changeLog: ChangeLog, leases: LeaseTable, rev: number) {
    this.values = values;
    this.changeLog = changeLog;
    this.leases = leases;
    this.#rev = rev;
  }

  /** The current revision, which is the number of writes since the database was empty. */
  get rev(): number {
    return this.#rev;
  }

  find(key: Uint8Array, found: FastGetResult): boolean {
    return this.values.find(key, found);
  }

  get(key: Key): StoredKeyValue | null {
    return this.values.get(key.bytes);
  }

  /** @param lease If it is an ID, the lease must exist. */
  put(key: Key, value: Raw, lease: LeaseOption): void {
    this.putSlice(new ByteSlice(key.bytes), new ByteSlice(value.bytes), lease);
    this.#changes.push({ rev: this.#rev, key: key.text, value: value.bytes });
  }

  /** Like `put`, but does not record the change for `drainChanges`. Returns the new revision. */
  putSlice(key: ByteSlice, value: ByteSlice, lease: LeaseOption = null): number {
    this.#rev += 1;
    const newLease = lease ?? 0;
    const mayDraft = newLease === 0 && this.leases.count === 0;
    const oldLease = this.values.put(key, value, this.#rev, newLease, mayDraft);
    if (newLease !== 'keep' && oldLease !== newLease) this.#moveLease(key.view, oldLease, newLease);
    this.changeLog.add(this.#rev, key, value);
    return this.#rev;
  }

  /** Returns false, with no effect, if the key does not exist. */
  delete(key: Key): boolean {
    const lease = this.values.leaseOf(key.bytes);
    if (lease === null) return false;
    if (lease !== 0) this.leases.detach(lease, key.bytes);
    this.#remove(key);
    return true;
  }

  /** Removes a lease and deletes its keys. Each deletion is a separate change. */
  revokeLease(lease: Lease): void {
    for (const bytes of this.leases.remove(lease)) {
      this.#remove({ text: bytes.toString('utf8'), bytes });
    }
  }

  /** Returns the changes since the previous call. */
  drainChanges(): readonly Change[] {
    const changes = this.#changes;
    this.#changes = [];
    return changes;
  }

  #moveLease(key: Uint8Array, oldLease: number, lease: number): void {
    if (oldLease !== 0) this.leases.detach(oldLease, key);
    if (lease !== 0) this.leases.attach(lease, key);
  }

  #remove({ text, bytes }: Key): void {
    this.#rev += 1;
    this.values.remove(bytes);
    this.changeLog.add(this.#rev, new ByteSlice(bytes), null);
    this.#changes.push({ rev: this.#rev, key: text, value: null });
  }
}
