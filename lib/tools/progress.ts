import type { Disk } from '../storage/fs/disk.ts';
import type { SnapshotSource } from '../storage/snapshot/content.ts';

/** Receives the progress of a long operation, which consists of consecutive stages. */
export interface Progress {
  /** Starts a stage. `total` is the amount of work in it, if that is known. */
  start(label: string, total?: number, unit?: 'bytes' | 'entries' | 'turns'): void;
  advance(amount: number): void;
}

export const NO_PROGRESS: Progress = { start() {}, advance() {} };

/** Reports the bytes that a snapshot source writes. */
export function countWrites(source: SnapshotSource, progress: Progress): SnapshotSource {
  return (write) =>
    source(async (bytes) => {
      await write(bytes);
      progress.advance(bytes.length);
    });
}

/** Reports the bytes that are read from a disk's files. */
export function countReads(disk: Disk, progress: Progress): Disk {
  return {
    ...disk,
    async open(name) {
      const file = await disk.open(name);
      return {
        ...file,
        async read(position, length, scratch) {
          const bytes = await file.read(position, length, scratch);
          progress.advance(bytes.length);
          return bytes;
        },
      };
    },
  };
}
