import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { SnapshotContext } from './context.ts';
import { SMALL_LOG_BYTES } from './retention.ts';
import type { Snapshotter } from './snapshotter.ts';

/** Replaying a byte of the log takes at least as long as copying this many bytes into a snapshot. */
const REPLAY_COST = 8;

/**
 * Provides a newer snapshot for a follower that would otherwise replay a long log after `snapshot`.
 * The log can be twice as large as a snapshot, and replaying it then takes many times longer than
 * taking and installing a new one.
 *
 * @returns null if `snapshot` should be sent. Otherwise, a promise that resolves once the store has
 * a newer snapshot or has failed to take one.
 */
export function refreshSnapshot(
  context: SnapshotContext,
  snapshotter: Pick<Snapshotter, 'take'>,
  snapshot: Snapshot,
): Promise<unknown> | null {
  const { isBuiltInMachine, store, space } = context;
  // A custom state machine may apply no commands while it is copied.
  if (!isBuiltInMachine || !isFollowedByLongLog(context, snapshot)) return null;
  if (!isFollowedByLongLog(context, store.newest ?? snapshot)) return Promise.resolve();
  // The required space counts on removing an older snapshot, which another transfer may still read.
  const disk = space?.gauges.disk;
  if (disk && disk.free < disk.required + snapshot.bytes) return null;
  return snapshotter.take();
}

function isFollowedByLongLog({ log }: SnapshotContext, { index, bytes }: Snapshot): boolean {
  return log.bytesAfter(index) > Math.max(SMALL_LOG_BYTES, bytes / REPLAY_COST);
}
