import { forSnapshot, isFeatureEnabled } from '../membership/cluster-version.ts';
import type { Configuration, ConfigurationAt, Index, Term } from '../types.ts';

/**
 * What a snapshot says about itself: it stands for the log up to `index`, whose entry has `term`.
 * Two with the same values hold the same bytes.
 *
 * @see Raft thesis §5.1
 */
export type Snapshot = {
  readonly index: Index;
  readonly term: Term;
  /** The one in force at `index`: the last that the log up to there holds. */
  readonly configuration: Configuration;
  /** Of the entry that brought it. One that was taken before that was switched on has none. */
  readonly configurationIndex?: Index;
  /** Writes that the state at `index` counts. */
  readonly rev: number;
  /** Of the content: the state machine's own bytes, from 0 on. */
  readonly bytes: number;
  /** CRC-32 over all of the above, the name of the cluster, and the checksums of the content. */
  readonly checksum: number;
};

type SnapshotMembership = Pick<Snapshot, 'configuration' | 'configurationIndex'>;

/** What a snapshot says of who takes part, as far as all members can read it (features.ts). */
export function toSnapshotMembership({
  index,
  configuration,
}: ConfigurationAt): SnapshotMembership {
  return isFeatureEnabled(configuration, 'configurationIndex')
    ? { configuration, configurationIndex: index }
    : { configuration: forSnapshot(configuration) };
}

/** The configuration of a snapshot. One without its index counts from the end of the snapshot on. */
export function snapshotConfiguration(
  snapshot: SnapshotMembership & Pick<Snapshot, 'index'>,
): ConfigurationAt {
  const { index, configuration, configurationIndex = index } = snapshot;
  return { index: configurationIndex, configuration };
}

/** True if both are one file: its bytes may come partly from one server and partly from another. */
export function isSameSnapshot(a: Snapshot, b: Snapshot): boolean {
  return (
    a.index === b.index && a.term === b.term && a.bytes === b.bytes && a.checksum === b.checksum
  );
}
