import { type EntryId, ORIGIN } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import { type DigestState, NO_DIGESTS } from '../digests.ts';
import type { Table } from '../engine/store.ts';
import { readU48, U48_BYTES, u48s } from '../engine/u48.ts';

/** How far the database is, all of it. */
export type Meta = {
  readonly applied: EntryId;
  readonly rev: number;
  readonly historyBytes: number;
  /** In ms. */
  readonly logTime: number;
  /** Which history of the cluster this is (lib/raft/membership/cluster-id.ts); 0 if it has none. */
  readonly clusterHistory: number;
  /** Nothing in a cluster without a history. */
  readonly digests: DigestState;
};

const KEY = Buffer.from('state');
const META_BYTES = 5 * U48_BYTES;
const DIGESTS_AT = META_BYTES + U48_BYTES;
const CURSOR_AT = DIGESTS_AT + 3 * U48_BYTES;

/**
 * Writes the row `state` of the table `meta`:
 *
 *     offset  0  u48 applied index    6  u48 its term    12  u48 rev    18  u48 bytes of history
 *            24  u48 log time
 *
 * and, in a cluster that has a history, which older programs do not read any more:
 *
 *     offset 30  u48 history of the cluster    36  u48 sum of changes    42  u48 index of the last digest, or 0
 *            48  u48 that digest               54  the key up to which digests have read
 */
export function writeMeta(table: Table, meta: Meta): void {
  const { applied, rev, historyBytes, logTime, clusterHistory, digests } = meta;
  const { sum, last, cursor } = digests;
  const counts = [applied.index, applied.term, rev, historyBytes, logTime];
  if (clusterHistory > 0) counts.push(clusterHistory, sum, last?.index ?? 0, last?.sum ?? 0);
  const row = u48s(counts, clusterHistory > 0 ? cursor.length : 0);
  if (clusterHistory > 0) row.set(cursor, CURSOR_AT);
  table.put(KEY, row);
}

/** @throws {StorageError} CORRUPT if the tables do not hold what a machine left there. */
export function readMeta(meta: Table, keys: Table): Meta {
  const row = meta.get(KEY);
  if (row === null) {
    for (const _ of keys.keys(null, null))
      throw corrupt('has keys, but no record of what was applied');
    return { applied: ORIGIN, rev: 0, historyBytes: 0, logTime: 0, ...WITHOUT_HISTORY };
  }
  if (row.length !== META_BYTES && row.length < CURSOR_AT)
    throw corrupt(`has ${row.length} bytes where ${META_BYTES} say what was applied`);
  return {
    applied: { index: readU48(row, 0), term: readU48(row, U48_BYTES) },
    rev: readU48(row, 2 * U48_BYTES),
    historyBytes: readU48(row, 3 * U48_BYTES),
    logTime: readU48(row, 4 * U48_BYTES),
    ...(row.length === META_BYTES ? WITHOUT_HISTORY : historyIn(row)),
  };
}

type OfHistory = Pick<Meta, 'clusterHistory' | 'digests'>;

const WITHOUT_HISTORY: OfHistory = { clusterHistory: 0, digests: NO_DIGESTS };

function historyIn(row: Buffer): OfHistory {
  const [sum, index, lastSum] = [0, 1, 2].map((i) => readU48(row, DIGESTS_AT + i * U48_BYTES));
  const last = index ? { index, sum: lastSum ?? 0 } : null;
  const digests = { sum: sum ?? 0, last, cursor: Buffer.from(row.subarray(CURSOR_AT)) };
  return { clusterHistory: readU48(row, META_BYTES), digests };
}

function corrupt(what: string): StorageError {
  return new StorageError(
    'CORRUPT',
    `the database ${what}; remove its directory to rebuild it from the log`,
  );
}
