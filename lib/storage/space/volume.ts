import { join } from 'node:path';
import { formatBytes } from '../../util/bytes.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import { classifyFileName } from '../snapshot/format.ts';
import { FillPattern } from '../wal/fill-pattern.ts';
import {
  FIRST_BATCH_OFFSET,
  RESERVE_FILE,
  readOwnerChecksum,
  SECTOR_BYTES,
  segmentId,
} from '../wal/segment.ts';
import { realVolumeFiles, type VolumeFiles } from './volume-files.ts';

/** The size of the file in which the log continues when the disk is full (see `Reserve`). */
export const RESERVE_BYTES = 2 << 20;

/**
 * A disk with less free space than this is full. It is the size of the smallest new log segment, and
 * of the inner pages that any transaction of the database may need.
 */
export const HEADROOM_BYTES = 256 << 10;

/** The ratio of the pages that rows occupy to the size of the rows, in the worst case. */
export const PAGE_OVERHEAD = 2;

/** Even a commit of a few bytes copies a path of pages in each table, and in LMDB's own trees. */
export function estimateCommit(bytes: number): number {
  return HEADROOM_BYTES + PAGE_OVERHEAD * bytes;
}

/** The most of the space that each of these takes: the history, a log segment, and room for deletes. */
export const MINOR_SHARE = 1 / 32;

/** The part of a `Volume` that a writer needs. */
export type FreeSpace = Pick<Volume, 'freeBytes'>;

/**
 * The file system that holds a node's data directory. All state is on disk, so each thread can have
 * its own instance.
 */
export class Volume {
  readonly #files: VolumeFiles;

  /** @param location the node's data directory, or a replacement for its file system. */
  constructor(location: string | VolumeFiles) {
    this.#files = typeof location === 'string' ? realVolumeFiles(location) : location;
  }

  /** Returns the free and total bytes. Both are infinite if the file system reports no size. */
  measure(): { readonly free: number; readonly size: number } {
    return this.#files.measure();
  }

  get freeBytes(): number {
    return this.measure().free;
  }

  /**
   * Whether the log can get no new segment, and has nearly used up the blocks that it has. The rest
   * is for the writes in progress, for elections and for restarts, so no write may be accepted.
   */
  get isExhausted(): boolean {
    return isFull(this) && this.isLogUsedUp;
  }

  /** Whether the log has nearly used up the blocks that it has. */
  get isLogUsedUp(): boolean {
    try {
      return !hasAllocatedRoom(this.#files, RESERVE_BYTES / 4);
    } catch {
      // The log has just renamed or removed a file. Lasting problems are reported by its next write.
      return false;
    }
  }
}

/**
 * Whether a disk is full. A file must then be reused in place, because the node may not get freed
 * blocks back: ext4 keeps them for root, and the program that filled the disk may still be writing.
 */
export function isFull(volume: FreeSpace | null | undefined): boolean {
  return (volume?.freeBytes ?? Number.POSITIVE_INFINITY) < HEADROOM_BYTES;
}

export function isNoSpaceError(error: unknown): error is StorageError {
  return error instanceof StorageError && error.code === 'FULL';
}

/**
 * Wraps the snapshot directory so that writing a new file fails with FULL shortly before the disk is
 * full. A failed snapshot is harmless, whereas the log needs space for every commit.
 */
export function leavingSpace(disk: Disk, volume: FreeSpace): Disk {
  const guard = (file: DiskFile): DiskFile => ({
    ...file,
    write(position, parts) {
      const bytes = parts.reduce((sum, { length }) => sum + length, 0);
      if (volume.freeBytes < bytes + HEADROOM_BYTES) {
        throw noSpaceError(`write ${join(disk.path, file.name)}`, volume);
      }
      // The budget has room for one copy only. A download is exempt, because it resumes at its length.
      if (classifyFileName(file.name) !== 'part') file.preventPreallocation?.(position + bytes);
      file.write(position, parts);
    },
  });
  return {
    path: disk.path,
    list: () => disk.list(),
    open: (name) => disk.open(name),
    create: async (name) => guard(await disk.create(name)),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    syncDirectory: () => disk.syncDirectory(),
  };
}

/** Creates the error for an action that was not attempted, or was abandoned, for lack of space. */
export function noSpaceError(action: string, { freeBytes }: FreeSpace): StorageError {
  return new StorageError(
    'FULL',
    `cannot ${action}: the disk has only ${formatBytes(freeBytes)} free; free up space on it, or enlarge it`,
  );
}

/**
 * Returns whether the log can store `bytes` more in the blocks that it already has: the reserve, a
 * preallocated segment and the rest of the active one. It reads only the files, so any thread can
 * call it. A segment is written from front to back, so one sector shows whether enough of it is left.
 */
function hasAllocatedRoom(files: VolumeFiles, bytes: number): boolean {
  const listing = files.listLog();
  let missing = bytes - (listing.find(({ name }) => name === RESERVE_FILE)?.bytes ?? 0);
  for (const { name, bytes: size } of listing.toReversed()) {
    const id = segmentId(name);
    if (id === null || missing <= 0) continue;
    const sector = Math.floor((size - missing) / SECTOR_BYTES);
    const offset = Math.max(FIRST_BATCH_OFFSET, sector * SECTOR_BYTES);
    const owner = readOwnerChecksum(files.readLog(name, 0, SECTOR_BYTES)) ?? 0;
    const unwritten = new FillPattern(owner, id).bytes(offset, SECTOR_BYTES);
    if (!unwritten.equals(files.readLog(name, offset, SECTOR_BYTES))) return false;
    missing -= size - offset;
  }
  return missing <= 0;
}
