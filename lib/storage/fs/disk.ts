import type { Millis } from '../../raft/types.ts';

/**
 * The file system interfaces that the storage layer depends on. node-disk.ts implements them with
 * real files. The simulator has an in-memory implementation that can lose, tear and fail writes as
 * a real disk can.
 */

/** A single directory of files. Names are file names without a path. */
export interface Disk {
  readonly path: string;
  list(): Promise<readonly string[]>;
  open(name: string): Promise<DiskFile>;
  /**
   * Creates a file, and fails if it exists. The new file is durable only after `file.sync` and
   * `syncDirectory`.
   */
  create(name: string): Promise<DiskFile>;
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  /** Makes earlier creations, renames and removals durable. */
  syncDirectory(): Promise<void>;
}

/** An open file. Every error is a StorageError: `FULL` if the disk is full, otherwise `IO`. */
export interface DiskFile {
  readonly name: string;
  size(): Promise<number>;
  /**
   * Reads `length` bytes, or fewer at the end of the file.
   *
   * @param scratch a buffer to read into, which avoids allocations in long scans. The result is
   * then valid only until the buffer is reused.
   */
  read(position: number, length: number, scratch?: Buffer): Promise<Buffer>;
  /** Writes all of `bytes` to the page cache, blocking this thread for a few microseconds. */
  write(position: number, bytes: readonly Uint8Array[]): void;
  /**
   * Keeps the next write, which ends at `end`, from taking more blocks than it needs. If that write
   * fails or is lost, the file may end with zeros.
   */
  preventPreallocation?(end: number): void;
  /** Makes all earlier writes durable (fdatasync) without blocking this thread. */
  sync(): Promise<void>;
  /**
   * Like `sync`, but blocks this thread until the sync finishes, which saves two thread switches.
   */
  syncBlocking(): void;
  close(): Promise<void>;
}

/** A clock and timer for background work. */
export interface BackgroundTimer {
  /** Returns monotonic time in milliseconds. */
  readonly now: () => Millis;
  /** Runs `task` after `ms`, and returns a function that cancels it. */
  readonly after: (ms: Millis, task: () => void) => () => void;
}
