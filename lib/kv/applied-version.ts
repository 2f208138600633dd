import type { Equality } from '../protocol/msgpack/equal.ts';
import { enabledVersion, isFeatureEnabled } from '../raft/membership/cluster-version.ts';
import type { Configuration } from '../raft/types.ts';
import { StorageError } from '../util/errors.ts';
import type { Table } from './engine/store.ts';
import { readU48, U48_BYTES, u48 } from './engine/u48.ts';
import type { KvDatabase } from './expiry.ts';

/**
 * The cluster version as the state machine sees it. It comes from applied configuration entries and
 * is stored in the database, so it depends only on the log position, including after a restart, a
 * rebuild, a snapshot install or a restore. The version in the Raft state is not usable here,
 * because it can be ahead of the entry that is being applied.
 *
 * Versions below 4 are not recorded. Until version 4 is enabled, the database therefore has the
 * same content as on a node that runs an older release, and the two can exchange snapshots.
 */

/** The key of the row in the table `meta` that holds the version as a u48. */
const VERSION_KEY = Buffer.from('version');

/** Records the version of a configuration entry that is being applied. */
export function applyClusterVersion(database: KvDatabase, configuration: Configuration): void {
  if (isFeatureEnabled(configuration, 'canonicalEquality'))
    database.appliedVersion = enabledVersion(configuration);
}

/** Returns the rules by which the next entry compares values. */
export function equalityRules({ appliedVersion: version, clusterId }: KvDatabase): Equality {
  if (version !== null && isFeatureEnabled({ version }, 'canonicalEquality')) return 'canonical';
  // The rules of version 3 start at the entry that assigns the cluster ID.
  return clusterId === 0 ? 'basic' : 'timestamps';
}

export function writeAppliedVersion(meta: Table, version: number | null): void {
  if (version !== null) meta.put(VERSION_KEY, u48(version));
}

/** @throws {StorageError} CORRUPT if the row has the wrong length. */
export function readAppliedVersion(meta: Table): number | null {
  const row = meta.get(VERSION_KEY);
  if (row === null) return null;
  if (row.length === U48_BYTES) return readU48(row, 0);
  throw new StorageError(
    'CORRUPT',
    `the cluster version in the database has ${row.length} bytes instead of ${U48_BYTES}; remove the database directory to rebuild it from the log`,
  );
}
