import type { SnapshottableKvStateMachine } from '../../../../../lib/kv/snapshot-support.ts';
import { MemoryDisk } from '../../../../../lib/sim/env/disk-memory.ts';
import { openInMemory } from '../../../env/database-memory.ts';
import { FileTables, NO_HOST } from '../../../env/file-tables.ts';
import { SizedDisk } from '../../../env/sized-disk.ts';
import { LIMITS } from '../kv-driver.ts';

/** A database that counts its stored bytes, and that can be opened again after it was closed. */
export type DatabaseSource = {
  open(): Promise<SnapshottableKvStateMachine>;
  remove?(): void;
};

export function createMemorySource(): DatabaseSource {
  // A simulated database counts its bytes only if its disk has a size.
  const log = new MemoryDisk();
  const disk = new SizedDisk(
    2 ** 40,
    () => 0,
    () => log,
  );
  const tables = new FileTables({ ...NO_HOST, getDisk: () => disk });
  return { open: async () => openInMemory(tables, LIMITS) };
}
