import type { RevisionGap } from '../../protocol/client/revision-gaps.ts';
import { type EntryId, ORIGIN } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import type { Table } from '../engine/store.ts';
import { readU48BE, U48_BYTES, u48, u48s } from '../engine/u48.ts';
import { type DigestState, NO_DIGESTS } from './digests.ts';

/** The row `state`: the applied position of the database and the counters that go with it. */
type StateRow = {
  readonly applied: EntryId;
  readonly rev: number;
  readonly changeLogBytes: number;
  /** Log time in ms. */
  readonly logTime: number;
  /** The cluster ID (lib/raft/membership/cluster-id.ts), or 0 if none is assigned. */
  readonly clusterId: number;
  /** `NO_DIGESTS` until a cluster ID is assigned. */
  readonly digests: DigestState;
};

/** The content of the table `meta`. Each further field has a row, which exists only while it is needed. */
export type Meta = StateRow & {
  /** Two u48 that exist from cluster version 4 (applied-version.ts and `KvState.version4Rev`). */
  readonly appliedVersion: number | null;
  readonly version4Rev: number | null;
  /** The revisions that restores have skipped, as two u48 for each gap. */
  readonly gaps: readonly RevisionGap[];
  /** The number of keys with a TTL, as a u48. */
  readonly ttlKeys: number;
};

const STATE_KEY = Buffer.from('state');
const VERSION_KEY = Buffer.from('version');
const VERSION_4_REV_KEY = Buffer.from('version4Rev');
const GAPS_KEY = Buffer.from('gaps');
const TTL_KEYS_KEY = Buffer.from('ttlKeys');
const GAP_BYTES = 2 * U48_BYTES;
const META_BYTES = 5 * U48_BYTES;
const DIGESTS_AT = META_BYTES + U48_BYTES;
const CURSOR_AT = DIGESTS_AT + 3 * U48_BYTES;

/**
 * Writes the table `meta`. Its row `state` has these fields:
 *
 *     offset  0  u48 applied index    6  u48 applied term    12  u48 rev
 *            18  u48 change log size    24  u48 log time
 *
 * Once the cluster has an ID, the row has more fields, and releases without cluster IDs cannot read
 * it:
 *
 *     offset 30  u48 cluster ID    36  u48 running checksum    42  u48 last digest index, or 0
 *            48  u48 last digest   54  the last key scanned for digests
 */
export function writeMeta(table: Table, meta: Meta): void {
  const { applied, rev, changeLogBytes, logTime, clusterId, digests } = meta;
  const { sum, last, cursor } = digests;
  const values = [applied.index, applied.term, rev, changeLogBytes, logTime];
  if (clusterId > 0) values.push(clusterId, sum, last?.index ?? 0, last?.sum ?? 0);
  const row = u48s(values, clusterId > 0 ? cursor.length : 0);
  if (clusterId > 0) row.set(cursor, CURSOR_AT);
  table.put(STATE_KEY, row);
  if (meta.appliedVersion !== null) table.put(VERSION_KEY, u48(meta.appliedVersion));
  if (meta.version4Rev !== null) table.put(VERSION_4_REV_KEY, u48(meta.version4Rev));
  if (meta.gaps.length > 0) table.put(GAPS_KEY, u48s(meta.gaps.flat()));
  if (meta.ttlKeys > 0) table.put(TTL_KEYS_KEY, u48(meta.ttlKeys));
  else if (table.get(TTL_KEYS_KEY) !== null) table.remove(TTL_KEYS_KEY);
}

/** @throws {StorageError} CORRUPT if a row is malformed or missing. */
export function readMeta(meta: Table, hasKeys: () => boolean): Meta {
  return {
    ...readStateRow(meta, hasKeys),
    ttlKeys: readTtlKeyCount(meta),
    gaps: readGaps(meta),
    appliedVersion: readVersionRow(meta, VERSION_KEY),
    version4Rev: readVersionRow(meta, VERSION_4_REV_KEY),
  };
}

/** @throws {StorageError} CORRUPT if the row is malformed, or is missing although keys exist. */
export function readStateRow(meta: Pick<Table, 'get'>, hasKeys: () => boolean): StateRow {
  const row = meta.get(STATE_KEY);
  if (row === null) {
    if (hasKeys()) throw corrupt('has keys but no applied index');
    return { applied: ORIGIN, rev: 0, changeLogBytes: 0, logTime: 0, ...NO_CLUSTER_FIELDS };
  }
  if (row.length !== META_BYTES && row.length < CURSOR_AT)
    throw corrupt(`has a meta row of invalid length (${row.length} bytes)`);
  return {
    applied: { index: readU48BE(row, 0), term: readU48BE(row, U48_BYTES) },
    rev: readU48BE(row, 2 * U48_BYTES),
    changeLogBytes: readU48BE(row, 3 * U48_BYTES),
    logTime: readU48BE(row, 4 * U48_BYTES),
    ...(row.length === META_BYTES ? NO_CLUSTER_FIELDS : readClusterFields(row)),
  };
}

type ClusterFields = Pick<Meta, 'clusterId' | 'digests'>;

const NO_CLUSTER_FIELDS: ClusterFields = { clusterId: 0, digests: NO_DIGESTS };

function readClusterFields(row: Buffer): ClusterFields {
  const [sum, index, lastSum] = [0, 1, 2].map((i) => readU48BE(row, DIGESTS_AT + i * U48_BYTES));
  const last = index ? { index, sum: lastSum ?? 0 } : null;
  const digests = { sum: sum ?? 0, last, cursor: Buffer.from(row.subarray(CURSOR_AT)) };
  return { clusterId: readU48BE(row, META_BYTES), digests };
}

function readTtlKeyCount(meta: Table): number {
  const row = meta.get(TTL_KEYS_KEY);
  if (row === null) return 0;
  if (row.length === U48_BYTES) return readU48BE(row, 0);
  throw corrupt(`has a count of keys with a TTL of invalid length (${row.length} bytes)`);
}

function readGaps(meta: Table): readonly RevisionGap[] {
  const row = meta.get(GAPS_KEY);
  if (row === null) return [];
  if (row.length % GAP_BYTES !== 0)
    throw corrupt(`has a list of skipped revisions of invalid length (${row.length} bytes)`);
  return Array.from({ length: row.length / GAP_BYTES }, (_, i) => [
    readU48BE(row, i * GAP_BYTES),
    readU48BE(row, i * GAP_BYTES + U48_BYTES),
  ]);
}

function readVersionRow(meta: Table, key: Buffer): number | null {
  const row = meta.get(key);
  if (row === null) return null;
  if (row.length === U48_BYTES) return readU48BE(row, 0);
  throw new StorageError(
    'CORRUPT',
    `the cluster version in the database has ${row.length} bytes instead of ${U48_BYTES}; remove the database directory to rebuild it from the log`,
  );
}

function corrupt(reason: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `the database ${reason}; remove its directory to rebuild it from the log`,
  );
}
