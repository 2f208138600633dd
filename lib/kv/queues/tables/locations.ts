import { readU48BE } from '../../engine/u48.ts';
import type { Job } from '../job.ts';
import { fieldOffset, rowKey, type SummedTable } from './rows.ts';

/** The most IDs in one range. It is also the limit of a run, and it bounds the scan of a lookup. */
const RANGE_IDS_MAX = 255;

/**
 * The index from a job's ID to the row of the list or claim that holds the job. It exists from cluster
 * version 6. Consecutive IDs in one row share an entry, so jobs that arrive together cost one write.
 *
 *     location    u48 last ID of the range    ─►  the key of the row
 */
export class Locations {
  isEnabled: boolean;
  readonly #table: SummedTable;

  constructor(table: SummedTable, isEnabled: boolean) {
    this.#table = table;
    this.isEnabled = isEnabled;
  }

  /** Returns the key of the only row that can hold the job. The caller must check that it does. */
  find(id: number): Buffer | null {
    const end = Math.min(id + RANGE_IDS_MAX, 2 ** 48 - 1);
    const [row] = this.#table.firstRows([rowKey('location', [id]), rowKey('location', [end])], 1);
    return row?.value ?? null;
  }

  /** Like `find`, without a scan, for a job that is known to be the last of its range. */
  findByLastId(lastId: number): Buffer | null {
    const key = this.#table.get(rowKey('location', [lastId]));
    return key && Buffer.from(key);
  }

  add(lastId: number, key: Buffer): void {
    if (this.isEnabled) this.#table.put(rowKey('location', [lastId]), key);
  }

  remove(lastId: number): void {
    if (this.isEnabled) this.#table.remove(rowKey('location', [lastId]));
  }

  /** Updates the entries of a claim, or of a row of completed jobs, whose jobs have changed. */
  updateClaim(key: Buffer, before: readonly Job[], after: readonly Job[]): void {
    if (!this.isEnabled) return;
    const outdated = findRangeEnds(before);
    for (const lastId of findRangeEnds(after)) if (!outdated.delete(lastId)) this.add(lastId, key);
    for (const lastId of outdated) this.remove(lastId);
  }
}

/** Returns the last ID of each range. Ranges break at fixed IDs, so that settling one job moves at most one end. */
function findRangeEnds(jobs: readonly Job[]): Set<number> {
  const ends = new Set<number>();
  for (let i = 0; i < jobs.length; i += 1) {
    const { id } = jobs[i] as Job;
    if (jobs[i + 1]?.id !== id + 1 || id % RANGE_IDS_MAX === 0) ends.add(id);
  }
  return ends;
}

/** Returns the `lists` or the `id` of the queue that the key of a list or of a claim belongs to. */
export function readOwner(key: Buffer): number {
  return readU48BE(key, fieldOffset(0));
}
