import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Index } from '../../raft/types.ts';
import { findTailBoundary, type LogStore } from '../../storage/log-store.ts';
import type { SpaceGauges } from '../service/space/gauges.ts';

/**
 * For followers that catch up from a snapshot, a leader keeps at most this much more log, or this
 * many times the size of the snapshot. A follower that falls further behind starts over.
 */
const CATCH_UP_BYTES = 256 << 20;
const CATCH_UP_SNAPSHOTS = 4;

/** Returns how much of the log before `snapshot` the core may keep (see `SnapshotCreated`). */
export function computeRetention(
  { index, bytes }: Snapshot,
  log: Pick<LogStore, 'bytesAfter'>,
  keepBytes: number,
  gauges?: SpaceGauges,
): { readonly retentionIndex: Index; readonly limitIndex: Index } {
  const limitBytes = keepBytes + Math.max(CATCH_UP_BYTES, CATCH_UP_SNAPSHOTS * bytes);
  if (gauges?.get('isReclaiming') !== 1) {
    return {
      retentionIndex: computeRetentionIndex(index, log, keepBytes),
      limitIndex: computeRetentionIndex(index, log, limitBytes),
    };
  }
  const spareBytes = Math.min(limitBytes, gauges.get('spareBytes'));
  const limitIndex = spareBytes > 0 ? computeRetentionIndex(index, log, spareBytes) : index;
  return { retentionIndex: index, limitIndex };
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
