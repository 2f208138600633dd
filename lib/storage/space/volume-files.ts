import { closeSync, openSync, readdirSync, readSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';

export type FileSize = { readonly name: string; readonly bytes: number };

/** The file system calls that a `Volume` needs. The simulator replaces them. */
export type VolumeFiles = {
  /** Returns the free and total bytes. Both are infinite if the file system reports no size. */
  measure(): { readonly free: number; readonly size: number };
  /**
   * Lists the files of the log, sorted by name.
   *
   * @throws {Error} if the file system fails.
   */
  listLog(): readonly FileSize[];
  /** @throws {Error} if the file system fails, or if the file has been removed. */
  readLog(name: string, position: number, length: number): Buffer;
};

/** @param path the node's data directory. */
export function realVolumeFiles(path: string): VolumeFiles {
  const walPath = join(path, 'wal');
  return {
    measure() {
      try {
        // Blocks are counted in `frsize`. FUSE and virtiofs report their I/O size as `bsize`.
        const { bavail, blocks, frsize } = statfsSync(path);
        if (blocks > 0) return { free: bavail * frsize, size: blocks * frsize };
      } catch {
        // A failing disk or a missing directory is reported by the next write.
      }
      return { free: Number.POSITIVE_INFINITY, size: Number.POSITIVE_INFINITY };
    },
    listLog: () =>
      readdirSync(walPath)
        .sort()
        .map((name) => ({ name, bytes: statSync(join(walPath, name)).size })),
    readLog(name, position, length) {
      const bytes = Buffer.alloc(length);
      const fd = openSync(join(walPath, name), 'r');
      try {
        return bytes.subarray(0, readSync(fd, bytes, 0, length, position));
      } finally {
        closeSync(fd);
      }
    },
  };
}
