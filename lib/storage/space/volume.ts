import { join } from 'node:path';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from '../fs/disk.ts';
import { realVolumeFiles, type VolumeFiles } from './volume-files.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const RESERVE_BYTES_MIN = 2 * MIB;
const RESERVE_BYTES_MAX = 8 * MIB;
/** The reserve takes this share of the file system, within the limits above. */
const RESERVE_SHARE = 1 / 16;

/**
 * The size to which each consumer may shrink the reserve. Startup has the highest priority, then
 * the log, which needs space for every commit, and then the database, which can defer its writes.
 */
const RESERVE_FLOOR_BYTES = { database: 1280 * KIB, log: 128 * KIB, startup: 0 } as const;

/** Filling the reserve leaves this much space free for the writes in progress. */
const FILL_HEADROOM_BYTES = 2 * MIB;
/** A node needs this much free space to write its lock, identity and marker files. */
const STARTUP_BYTES = 128 * KIB;
/** A snapshot leaves this much space free, so that it cannot make another write fail. */
const SNAPSHOT_HEADROOM_BYTES = 256 * KIB;

/** The part of a `Volume` that a writer needs. */
export type FreeSpace = Pick<Volume, 'freeBytes' | 'ensureFree'>;

/**
 * The file system that holds a node's data directory, and the node's reserve file on it. The file
 * occupies space that the node releases gradually if another program fills the disk. All state is
 * on disk, so each thread can have its own instance.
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

  /** The size of the reserve file, or null if there is none. */
  get reserveBytes(): number | null {
    return this.#files.measureReserve();
  }

  /**
   * Shrinks the reserve until `bytes` are free, and returns true. If the reserve is too small for
   * that, returns false and leaves it unchanged, except at startup, which then takes all of it.
   */
  ensureFree(bytes: number, consumer: keyof typeof RESERVE_FLOOR_BYTES): boolean {
    const missing = bytes - this.freeBytes;
    if (missing <= 0) return true;
    const remaining = (this.reserveBytes ?? 0) - Math.ceil(missing / BLOCK_BYTES) * BLOCK_BYTES;
    const isEnough = remaining >= RESERVE_FLOOR_BYTES[consumer];
    if (!isEnough && consumer !== 'startup') return false;
    try {
      this.#files.truncateReserve(Math.max(0, remaining));
      return isEnough;
    } catch {
      // The caller treats this like any other lack of space.
      return false;
    }
  }

  /** Releases the space that a node needs to start, if the disk is full. */
  prepareForStartup(): void {
    this.ensureFree(STARTUP_BYTES, 'startup');
  }

  /** Creates or refills the reserve, as far as the free space allows. */
  fillReserve(): void {
    const { free, size } = this.measure();
    const target = Math.min(RESERVE_BYTES_MAX, Math.max(RESERVE_BYTES_MIN, size * RESERVE_SHARE));
    const missing = Math.min(
      Math.floor(target) - (this.reserveBytes ?? 0),
      free - FILL_HEADROOM_BYTES,
    );
    if (missing <= 0 || !Number.isFinite(free)) return;
    try {
      this.#files.extendReserve(missing);
    } catch {
      // The node works without a full reserve, and the next call tries again.
    }
  }
}

/** The reserve is released in multiples of this size, which covers the usual block sizes. */
const BLOCK_BYTES = 64 * KIB;

/**
 * Wraps the snapshot directory so that writing a new file fails with FULL shortly before the disk is
 * full. A failed snapshot is harmless, whereas a failed database write stops the node.
 */
export function leavingSpace(disk: Disk, volume: FreeSpace): Disk {
  const guard = (file: DiskFile): DiskFile => ({
    ...file,
    write(position, parts) {
      const bytes = parts.reduce((sum, { length }) => sum + length, 0);
      if (volume.freeBytes < bytes + SNAPSHOT_HEADROOM_BYTES) {
        throw noSpaceError(`write ${join(disk.path, file.name)}`, volume);
      }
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
    `cannot ${action}: only ${freeBytes} bytes are free; delete data or free up space on this disk`,
  );
}
