import { Memtable } from './memtable.ts';
import { type OnCommit, OverlayTable, type WriteBackState } from './overlay-table.ts';
import type { Table } from './store.ts';

/** A table that buffers its writes in memory until the next write-back. */
export class BufferedTable extends OverlayTable {
  readonly #memtable: Memtable;
  protected readonly layers: readonly [Memtable];

  constructor(backing: Table, shared: WriteBackState) {
    super(backing, shared);
    this.#memtable = new Memtable(shared.arena);
    this.layers = [this.#memtable];
  }

  protected selectLayer(): Memtable {
    return this.#memtable;
  }

  remove(key: Uint8Array): void {
    this.countWrite(key.length);
    this.#memtable.write(key, null);
  }

  /** The size of the rows that the next `write` will store. */
  get pendingBytes(): number {
    return this.#memtable.bytes;
  }

  /** Writes the buffered rows. Must be called inside a transaction of the backing store. */
  write(): OnCommit {
    const memtable = this.#memtable;
    for (const row of memtable.between(null, null)) {
      const value = memtable.valueOf(row);
      if (value) this.backing.put(memtable.keyOf(row), value);
      else this.backing.remove(memtable.keyOf(row));
    }
    return () => memtable.clear();
  }
}
