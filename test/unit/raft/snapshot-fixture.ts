import type { Input } from '../../../lib/raft/input.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Configuration, Index } from '../../../lib/raft/types.ts';
import { entryId } from './builders.ts';

/** Creates snapshot metadata: `snapshot('7/2')` ends at index 7, term 2. */
export function snapshot(
  lastEntry: string,
  configuration: Configuration = votersOnly([1, 2, 3]),
): Snapshot {
  return { ...entryId(lastEntry), configuration, rev: 0, bytes: 100, checksum: 7 };
}

/** Creates the input for a received snapshot that records the index of its configuration. */
export function receivedWithConfigurationIndex(
  lastEntry: string,
  configurationIndex: Index,
  configuration: Partial<Configuration>,
): Input<'SnapshotReceived'> {
  const fullConfiguration = { ...votersOnly([1, 2]), ...configuration, version: 2 };
  return {
    kind: 'SnapshotReceived',
    snapshot: { ...snapshot(lastEntry, fullConfiguration), configurationIndex },
  };
}

export function snapshotCreated(lastEntry: string): Input<'SnapshotCreated'> {
  return { kind: 'SnapshotCreated', snapshot: snapshot(lastEntry) };
}

export function snapshotReceived(
  lastEntry: string,
  configuration?: Configuration,
): Input<'SnapshotReceived'> {
  return { kind: 'SnapshotReceived', snapshot: snapshot(lastEntry, configuration) };
}
