import { randomBytes } from 'node:crypto';
import { appendFileSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';

/** The name of the reserve file in a node's data directory. */
export const RESERVE_FILE = 'reserve';

const CHUNK_BYTES = 1 << 20;

/** The file system calls that a `Volume` needs. The simulator replaces them. */
export type VolumeFiles = {
  /** Returns the free and total bytes. Both are infinite if the file system reports no size. */
  measure(): { readonly free: number; readonly size: number };
  /** Returns the size of the reserve file, or null if there is none. */
  measureReserve(): number | null;
  /** @throws {Error} if the file system fails. */
  truncateReserve(bytes: number): void;
  /** @throws {Error} if the file system fails or is full. */
  extendReserve(bytes: number): void;
};

/** @param path the node's data directory. */
export function realVolumeFiles(path: string): VolumeFiles {
  const reservePath = join(path, RESERVE_FILE);
  return {
    measure() {
      try {
        const { bavail, blocks, bsize } = statfsSync(path);
        if (blocks > 0) return { free: bavail * bsize, size: blocks * bsize };
      } catch {
        // A failing disk or a missing directory is reported by the next write.
      }
      return { free: Number.POSITIVE_INFINITY, size: Number.POSITIVE_INFINITY };
    },
    measureReserve() {
      try {
        return statSync(reservePath).size;
      } catch {
        // A reserve that cannot be inspected cannot be released either.
        return null;
      }
    },
    truncateReserve: (bytes) => truncateSync(reservePath, bytes),
    extendReserve(bytes) {
      // Random bytes occupy their full size on a file system that compresses data.
      const chunk = randomBytes(Math.min(bytes, CHUNK_BYTES));
      for (let left = bytes; left > 0; left -= chunk.length) {
        appendFileSync(reservePath, chunk.subarray(0, left), { mode: 0o600 });
      }
    },
  };
}
