import type { Request } from '../../protocol/client/request.ts';
import type { Inlined } from '../../util/inlined.ts';

/** The disk usage of a database, in bytes. */
export type StorageUsage = Inlined<{
  /** The size of the database file. */
  readonly fileBytes: number;
  /** The part of the file that is in use. */
  readonly usedBytes: number;
  /** The parts of `usedBytes` that `flush` removes, and that `limitHistory` can reduce. */
  readonly journalBytes: number;
  readonly historyBytes: number;
  /** An estimate of the space that flushing the buffered writes needs. */
  readonly unflushedBytes: number;
  /** The size of the copy that a defragmentation in progress has written so far. */
  readonly copyBytes: number;
  /** Whether keys or jobs were deleted since the last `flush`, so that `usedBytes` may be too high. */
  readonly hasUnflushedDeletes: boolean;
}>;

/** The storage of a state machine whose space the node measures and reclaims. */
export type ManagedStorage = Inlined<{
  /** Null while a snapshot is being installed, and once the state machine is closing. */
  readonly usage: StorageUsage | null;

  /** The total size of the keys, values and jobs. It is null unless a quota is set. */
  readonly storedBytes: number | null;

  /** Returns an upper bound of the bytes that applying a valid write would add to `storedBytes`. */
  estimateGrowth(request: Request): number;

  /** Returns the size of the stored values that applying a valid write would store again. */
  estimateRewrite(request: Request): number;

  /** Limits the change history to `bytes`, or to its configured size if that is smaller. */
  limitHistory(bytes: number): void;

  /**
   * Trims the change history and flushes buffered writes, which makes `usage` exact.
   *
   * @throws {StorageError} FULL if there is no space to do so, or IO.
   */
  flush(): Promise<void>;

  /**
   * Rewrites the database file without its free pages, while entries continue to be applied.
   *
   * @returns false if heavy writes, a snapshot installation or a shutdown aborted it.
   * @throws {StorageError} FULL if there is no space for the copy, or IO.
   */
  defragment(): Promise<boolean>;
}>;
