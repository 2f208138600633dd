import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Index } from '../../raft/types.ts';
import { findTailBoundary, type LogStore } from '../../storage/log-store.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { SpaceGauges } from '../disk/gauges.ts';

/** A log of this size is cheap to keep and to replay, however small the data is. */
export const SMALL_LOG_BYTES = 64 << 20;
/**
 * The log after a snapshot may grow to this multiple of its size. Snapshots then add the same share
 * to each write, however large the database is (thesis §5.1.3).
 */
export const LOG_PER_SNAPSHOT_BYTE = 2;
/**
 * For followers that catch up from a snapshot, a leader keeps at most this many times its size of
 * further log. A follower that falls further behind starts over.
 */
const CATCH_UP_SNAPSHOTS = 4;

/**
 * Returns the most log that a node keeps before, and after, a snapshot of this size. Beyond that,
 * sending or taking a snapshot is cheaper, or the log would exceed its share of the disk.
 */
export function computeLogLimits(
  snapshotBytes: number,
  gauges?: SpaceGauges,
): { readonly before: number; readonly after: number } {
  const half = (gauges?.disk.logLimit ?? Number.POSITIVE_INFINITY) / 2;
  const bytes = Math.max(SMALL_LOG_BYTES, snapshotBytes);
  return {
    before: Math.min(half, bytes / 2),
    after: Math.min(half, LOG_PER_SNAPSHOT_BYTE * bytes),
  };
}

/** Returns how much of the log before `snapshot` the core may keep (see `SnapshotCreated`). */
export function computeRetention(
  { index, bytes }: Snapshot,
  log: Pick<LogStore, 'bytesAfter'>,
  keepBytes: number,
  gauges?: SpaceGauges,
): { readonly retentionIndex: Index; readonly limitIndex: Index } {
  if (gauges?.reclaimer.isReclaiming) return { retentionIndex: index, limitIndex: index };
  const { before } = computeLogLimits(bytes, gauges);
  const limitBytes = keepBytes + CATCH_UP_SNAPSHOTS * Math.max(SMALL_LOG_BYTES, bytes);
  return {
    retentionIndex: computeRetentionIndex(index, log, Math.min(keepBytes, before)),
    limitIndex: computeRetentionIndex(index, log, limitBytes),
  };
}

/**
 * Returns the index up to which any snapshot replaces the log. The application may have changed the
 * code that applied those entries, so a new member must start from the snapshot. The leader sends
 * that once its log lacks the first entry.
 */
export function findMinRetentionIndex({
  machineVersion,
}: Pick<StateMachine, 'machineVersion'>): Index {
  return machineVersion === undefined ? 0 : 1;
}

/**
 * Returns the highest index that the log may discard if it keeps `keepBytes` of the entries that
 * the snapshot at `index` covers. Returns 0 if those entries are smaller than `keepBytes` in total.
 */
export function computeRetentionIndex(
  index: Index,
  log: Pick<LogStore, 'bytesAfter'>,
  keepBytes: number,
): Index {
  return findTailBoundary(log, log.bytesAfter(index) + keepBytes, 0, index);
}
