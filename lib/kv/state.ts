import type { FastGetResult } from '../protocol/client/fast-reply.ts';
import type { Key, LeaseOption } from '../protocol/client/operations.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';
import type { Change, FastPath } from '../storage/state-machine.ts';
import { Span } from './engine/byte-slice.ts';
import type { History } from './tables/change-log.ts';
import type { KeyValue, KeyValues } from './tables/keys.ts';
import type { Lease, Leases } from './tables/leases.ts';

/**
 * Keys, history, leases and rev, moved on together: every write is one rev, one change and one piece
 * of history, and a key is held by the lease that was written last with it. Writes need the
 * transaction of the machine around them.
 */
export class KeyValueState implements FastPath {
  readonly values: KeyValues;
  readonly history: History;
  readonly leases: Leases;
  #rev: number;
  #changes: Change[] = [];

  constructor(values: KeyValues, history: History, leases: Leases, rev: number) {
    this.values = values;
    this.history = history;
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
    this.putSpan(new Span(key.bytes), new Span(value.bytes), lease);
    this.#changes.push({ rev: this.#rev, key: key.text, value: value.bytes });
  }

  /** The same without a word to `takeChanges`. @returns the rev. */
  putSpan(key: Span, value: Span, lease: LeaseOption = null): number {
    this.#rev += 1;
    const held = lease ?? 0;
    const mayDraft = held === 0 && this.leases.count === 0;
    const past = this.values.put(key, value, this.#rev, held, mayDraft);
    if (held !== 'keep' && past !== held) this.#change(key.view, past, held);
    this.history.add(this.#rev, key, value);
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
  end(lease: Lease): void {
    for (const bytes of this.leases.remove(lease)) {
      this.#remove({ text: bytes.toString('utf8'), bytes });
    }
  }

  /** What changed since this was asked last. */
  takeChanges(): readonly Change[] {
    const taken = this.#changes;
    this.#changes = [];
    return taken;
  }

  #change(key: Uint8Array, past: number, lease: number): void {
    if (past !== 0) this.leases.detach(past, key);
    if (lease !== 0) this.leases.attach(lease, key);
  }

  #remove({ text, bytes }: Key): void {
    this.#rev += 1;
    this.values.remove(bytes);
    this.history.add(this.#rev, new Span(bytes), null);
    this.#changes.push({ rev: this.#rev, key: text, value: null });
  }
}
