import type { Entry } from '../raft/log/entry.ts';
import type { LogWrite } from '../raft/output.ts';
import type { ConfigurationAt, EntryId, HardState, Index, Term } from '../raft/types.ts';
import { bisect } from '../util/bisect.ts';

/**
 * Durable storage for the Raft log and the hard state. A node may send a vote or acknowledge an
 * entry only after it is stored here.
 */
export interface LogStore {
  /**
   * Makes `writes` durable, in order, with one sync. A write whose first entry is at or below the
   * last stored index replaces that suffix, and a write with a `base` replaces the whole log. Only
   * one commit may be in progress at a time.
   *
   * @param isAlone whether the node has no peers, so that a sync in this thread delays no message.
   * @returns nothing if the writes are already durable (a single small write is synced in this
   * thread), otherwise a promise that resolves when they are.
   * @throws {StorageError} if any byte may be missing. The log is then closed permanently: after a
   * failed sync the kernel may have dropped the dirty pages, so a retry could report false success.
   * @see Raft thesis §3.8 (persistent state), §10.2.1 (writing to disk in parallel)
   */
  commit(writes: readonly LogWrite[], isAlone?: boolean): Promise<void> | void;

  /** The `commit` call in progress, or null if there is none. Implementations may omit this. */
  readonly pendingCommit?: Promise<void> | null;

  /**
   * Reads about `bytesMax` of consecutive entries, starting at `from`. Returns at least one entry,
   * or none if `from` has been compacted. The caller must ensure that `from` has been stored, and
   * must allow for entries being replaced during the read.
   */
  read(from: Index, bytesMax: number): Promise<readonly Entry[]>;

  /**
   * Removes the files that hold only entries at or before `upTo`, which must be covered by a
   * durable snapshot. Only one compaction may run at a time. Commits and reads continue meanwhile.
   *
   * @returns the new base: the entry before the first remaining one. Its index is at most `upTo`.
   */
  compact(upTo: Index): Promise<EntryId>;

  /** Returns the approximate size on disk of the entries after `index`. */
  bytesAfter(index: Index): number;

  close(): Promise<void>;

  /**
   * Rejects if a background write fails, which no caller of `commit` would see. Implementations
   * without background writes omit this.
   */
  readonly failed?: Promise<never> | undefined;
}

/**
 * Returns the lowest index in the range `low` to `high` such that the entries after it take at most
 * `bytesMax` on disk.
 */
export function findTailBoundary(
  log: Pick<LogStore, 'bytesAfter'>,
  bytesMax: number,
  low: Index,
  high: Index,
): Index {
  return bisect(low, high, (index) => log.bytesAfter(index) > bytesMax);
}

export type RecoveredLog = {
  readonly store: LogStore;
  readonly hard: HardState;
  readonly base: EntryId;
  readonly last: EntryId;
  /** The newest snapshot that the log continues from, or null if there is none. */
  readonly snapshot: EntryId | null;
  /** The first index of each term, in ascending order. */
  readonly terms: readonly { readonly term: Term; readonly first: Index }[];
  /** The newest entries, up to `tailBytes` of them, ending with `last`. */
  readonly tail: readonly Entry[];
  readonly configurations: readonly ConfigurationAt[];
  /** Messages that describe each repair and why it was safe. */
  readonly notes: readonly string[];
};
