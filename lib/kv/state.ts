import type { FastGetResult } from '../protocol/client/fast-reply.ts';
import type { Key, LeaseOption } from '../protocol/client/operations.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';
import type { Change, FastPath } from '../storage/state-machine.ts';
import { ByteSlice } from './engine/byte-slice.ts';
import type { ChangeLog } from './tables/change-log.ts';
import type { KeyTable, KeyValue } from './tables/keys.ts';
import type { Lease, LeaseTable } from './tables/leases.ts';

/**
 * Keys, history, leases and rev, moved on together: every write is one rev, one change and one piece
 * of history, and a key is held by the lease that was written last with it. Writes need the
 * transaction of the machine around them.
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

  /** Writes so far, since the database was empty. */
  get rev(): number {
    return this.#rev;
  }

  find(key: Uint8Array, found: FastGetResult): boolean {
    return this.values.find(key, found);
  }

  get(key: Key): KeyValue | null {
    return this.values.get(key.bytes);
  }

  /** @param lease a number names one that is there. */
  put(key: Key, value: Raw, lease: LeaseOption): void {
    this.putSlice(new ByteSlice(key.bytes), new ByteSlice(value.bytes), lease);
    this.#changes.push({ rev: this.#rev, key: key.text, value: value.bytes });
  }

  /** The same without a word to `takeChanges`. @returns the rev. */
  putSlice(key: ByteSlice, value: ByteSlice, lease: LeaseOption = null): number {
    this.#rev += 1;
    const newLease = lease ?? 0;
    const mayDraft = newLease === 0 && this.leases.count === 0;
    const oldLease = this.values.put(key, value, this.#rev, newLease, mayDraft);
    if (newLease !== 'keep' && oldLease !== newLease) this.#moveLease(key.view, oldLease, newLease);
    this.changeLog.add(this.#rev, key, value);
    return this.#rev;
  }

  /** @returns false, with nothing changed, if there is no such key. */
  delete(key: Key): boolean {
    const lease = this.values.leaseOf(key.bytes);
    if (lease === null) return false;
    if (lease !== 0) this.leases.detach(lease, key.bytes);
    this.#remove(key);
    return true;
  }

  /** The lease ends, and its keys go with it, each as a change of its own. */
  revokeLease(lease: Lease): void {
    for (const bytes of this.leases.remove(lease)) {
      this.#remove({ text: bytes.toString('utf8'), bytes });
    }
  }

  /** What changed since this was asked last. */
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
