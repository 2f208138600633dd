import type { Index } from '../../raft/types.ts';
import { findTailBoundary, type LogStore } from '../../storage/log-store.ts';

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
