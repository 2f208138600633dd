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
  /** @internal The part of the data that deletes have left unused, and that `defragment` frees. */
  readonly sparseBytes?: number;
  /** An estimate of the space that flushing the buffered writes needs. */
  readonly unflushedBytes: number;
  /** The size of the copy that a defragmentation in progress has written so far. */
  readonly copyBytes: number;
  /** Whether keys or jobs were deleted since the last `flush`, so that `usedBytes` may be too high. */
  readonly hasUnflushedDeletes: boolean;
  /** @internal The error of the write that the database is retrying while it applies no entries. */
  readonly writeError?: Error | null;
}>;

/** The effect of writes on the size of the database, in bytes. */
export type WriteCost = Inlined<{
  /** The change in `storedBytes`. */
  readonly growth: number;
  /** @internal The space that acknowledged jobs have freed, which `growth` includes. */
  readonly finishedBytes?: number;
  /** The change in the size of the rows, including their metadata and indexes. */
  readonly rowGrowth: number;
  /** The size of the rows that were written, including those that replaced others. */
  readonly writtenBytes: number;
  /** The work that the writes took, in reads or writes of a small row. */
  readonly accesses: number;
}>;

/** A copy-on-write view of the database, for dry runs. It is valid until its base changes. */
export type DatabaseFork = Inlined<{
  /** Applies a write to this fork only. */
  apply(request: Request): void;
  /** @internal With `isAhead`, the fork lacks writes in progress, on which this one may depend. */
  apply(request: Request, isAhead?: boolean): void;
  fork(): DatabaseFork;
  /** The cost of the writes that this fork has applied. */
  readonly cost: WriteCost;
}>;

/** Describes what takes up the space of the database, and measures writes. */
export type SpaceAccounting = Inlined<{
  readonly hasKeys: boolean;
  /** The parts of `storedBytes` that belong to queues, and to the cached replies of sessions. */
  readonly queueBytes: number;
  readonly replyBytes: number;
  fork(): DatabaseFork;
}>;

/** The storage of a state machine whose space the node measures and reclaims. */
export type ManagedStorage = Inlined<{
  /** Null while a snapshot is being installed, and once the state machine is closing. */
  readonly usage: StorageUsage | null;

  /** The size of the data that counts against the quota. It is null unless a quota is set. */
  readonly storedBytes: number | null;

  /** Null while a snapshot is being installed. */
  readonly accounting?: SpaceAccounting | null | undefined;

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
