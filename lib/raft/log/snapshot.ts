import type { Configuration, ConfigurationAt, Index, Term } from '../types.ts';

/**
 * The metadata of a snapshot, which replaces the log up to the entry with `index` and `term`
 * (thesis §5.1). Two snapshots with equal metadata have identical contents.
 */
export type Snapshot = {
  readonly index: Index;
  readonly term: Term;
  /** The configuration in effect at `index`. */
  readonly configuration: Configuration;
  /** The log index of `configuration`. Absent in snapshots taken before cluster version 2. */
  readonly configurationIndex?: Index;
  /** The revision of the state machine at `index`. */
  readonly rev: number;
  /** The size of the state machine's data in bytes. */
  readonly bytes: number;
  /** A CRC-32 of the fields above, the cluster name and the checksums of the data. */
  readonly checksum: number;
};

type SnapshotMembership = Pick<Snapshot, 'configuration' | 'configurationIndex'>;

/** Returns the membership fields for a new snapshot. */
export function toSnapshotMembership({
  index,
  configuration,
}: ConfigurationAt): SnapshotMembership {
  return { configuration, configurationIndex: index };
}

/**
 * Returns the configuration of a snapshot with its log index. If the snapshot does not record that
 * index, the snapshot's last index is used.
 */
export function snapshotConfiguration(
  snapshot: SnapshotMembership & Pick<Snapshot, 'index'>,
): ConfigurationAt {
  const { index, configuration, configurationIndex = index } = snapshot;
  return { index: configurationIndex, configuration };
}

/**
 * Returns true if two snapshots are the same file, so that a transfer that one leader started can
 * be resumed from another.
 */
export function isSameSnapshot(a: Snapshot, b: Snapshot): boolean {
  return (
    a.index === b.index && a.term === b.term && a.bytes === b.bytes && a.checksum === b.checksum
  );
}
