import {
  createDirectory,
  type FileMap,
  MemoryDisk,
  type MemoryDiskOptions,
} from '../../../lib/sim/env/disk-memory.ts';
import { MemoryFile } from '../../../lib/sim/env/memory-file.ts';
import type { FileSize } from '../../../lib/storage/space/volume-files.ts';

/** Returns a disk on which these files are durable. */
export function createDiskWith(
  files: Iterable<readonly [string, Uint8Array]>,
  options: MemoryDiskOptions = {},
): MemoryDisk {
  const entries = [...files].map(([name, bytes]) => [name, new MemoryFile(bytes)] as const);
  return new MemoryDisk(options, createDirectory(entries));
}

/**
 * Returns a copy of what the next process would find if this one were killed now. Syncs in
 * progress never complete in the copy.
 */
export function forkDisk(disk: MemoryDisk, options: MemoryDiskOptions = {}): MemoryDisk {
  const { names, durable, changes } = disk.directoryState;
  const copies = new Map<MemoryFile, MemoryFile>();
  const copyFile = (file: MemoryFile): MemoryFile =>
    copies.getOrInsertComputed(file, () => cloneFile(file));
  const copyFiles = (from: FileMap): FileMap =>
    new Map([...from].map(([name, file]) => [name, copyFile(file)]));
  return new MemoryDisk(options, {
    names: copyFiles(names),
    durable: copyFiles(durable),
    changes: changes.map((change) => ({ ...change, file: copyFile(change.file) })),
  });
}

function cloneFile({ durable, cached, writeCount, unsynced }: MemoryFile): MemoryFile {
  const copy = new MemoryFile(durable);
  copy.cached = Buffer.from(cached);
  copy.writeCount = writeCount;
  for (const [sector, versions] of unsynced) copy.unsynced.set(sector, [...versions]);
  return copy;
}

export function getFile(disk: MemoryDisk, name: string): MemoryFile {
  const file = disk.directoryState.names.get(name);
  if (file === undefined) throw new Error(`${name} does not exist`);
  return file;
}

export function flipDiskBit(disk: MemoryDisk, name: string, offset: number, bit: number): void {
  const { cached, durable } = getFile(disk, name);
  for (const bytes of [cached, durable]) {
    if (offset < bytes.length) bytes[offset] = (bytes[offset] as number) ^ (1 << bit);
  }
}

/** Returns the files and their sizes, sorted by name. */
export function listFileSizes(disk: MemoryDisk): readonly FileSize[] {
  return disk.names.toSorted().map((name) => ({ name, bytes: disk.sizeOf(name) }));
}

export function sumFileSizes(disk: MemoryDisk): number {
  let total = 0;
  for (const { size } of disk.directoryState.names.values()) total += size;
  return total;
}
