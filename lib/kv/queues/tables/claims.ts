import { PRESENT, type Row } from '../../engine/store.ts';
import { readU48BE, U48_BYTES, u48, u48s, writeU48BE } from '../../engine/u48.ts';
import { decodeJob, encodeJobs, type Job, readRecordBytes } from '../job.ts';
import { type Locations, readOwner } from './locations.ts';
import { fieldOffset, ROW_KINDS, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The running jobs that one take delivered. */
export type Claim = {
  readonly id: number;
  readonly queueId: number;
  readonly lease: number;
  readonly jobs: readonly Job[];
};

/** What is known about a lease that has taken jobs. */
export const NEW_WORKER = {
  /** The highest `serial` of a take that delivered jobs, or 0, and the claim of that take. */
  serial: 0,
  claim: 0,
  /** Whether a second take has returned that claim. It is recorded only for a lease with an owner. */
  isRepeated: false,
  holdsIsolatedJob: false,
  /** The number of its jobs that have been removed, from cluster version 11. It is stored above the flags. */
  removals: 0,
  /** The `worker` of its takes, which names its process, or an empty string. */
  name: '',
};

export type Worker = Readonly<typeof NEW_WORKER>;

const FLAGS = { holdsIsolatedJob: 1, isRepeated: 2 };
const REMOVALS_UNIT = 256;
const NAME_AT = 3 * U48_BYTES;

/**
 * The running jobs, and the leases that hold them:
 *
 *     claim           u48 queue ID    u48 claim    ─►  u48 lease, followed by the jobs (job.ts)
 *     claimOfLease    u48 lease       u48 claim    ─►  u48 queue ID    [u48 epoch ms of the take]    [u48 1 if it expects results]
 *     worker          u48 lease                    ─►  u48 serial    u48 claim    u48 flags    name
 *     suspectHolder   name    u8 0    u48 lease
 */
export class Claims {
  readonly #table: SummedTable;
  readonly #locations: Locations;

  constructor(table: SummedTable, locations: Locations) {
    this.#table = table;
    this.#locations = locations;
  }

  find(queueId: number, id: number): Claim | null {
    const key = rowKey('claim', [queueId, id]);
    const value = this.#table.get(key);
    return value && decodeClaim({ key, value });
  }

  /** @param startedAt The time on the wall clock, or 0 if it is not recorded. */
  add({ id, queueId, lease, jobs }: Claim, startedAt: number, expectsResults = false): void {
    const key = rowKey('claim', [queueId, id]);
    this.#write(key, lease, jobs);
    this.#locations.updateClaim(key, [], jobs);
    const fields = startedAt > 0 ? [queueId, startedAt] : [queueId];
    const row = u48s(expectsResults ? [queueId, startedAt, 1] : fields);
    this.#table.put(rowKey('claimOfLease', [lease, id]), row);
  }

  /** Returns the time of a claim's take on the wall clock, or 0 if it is unknown. */
  findStart({ id, lease }: Claim): number {
    const row = this.#table.require(rowKey('claimOfLease', [lease, id]));
    return row.length > U48_BYTES ? readU48BE(row, U48_BYTES) : 0;
  }

  /** Returns whether the queue kept completed jobs at the time of the take. Otherwise its worker sends no results. */
  expectsResults({ id, lease }: Claim): boolean {
    return this.#table.require(rowKey('claimOfLease', [lease, id])).length > 2 * U48_BYTES;
  }

  /** Keeps only `jobs` in a claim, and removes the claim if there are none. */
  shrink(claim: Claim, jobs: readonly Job[]): void {
    const { id, queueId, lease } = claim;
    const key = rowKey('claim', [queueId, id]);
    this.#locations.updateClaim(key, claim.jobs, jobs);
    if (jobs.length > 0) this.#write(key, lease, jobs);
    else {
      this.#table.remove(key);
      this.#table.remove(rowKey('claimOfLease', [lease, id]));
    }
    if (!claim.jobs.some(isIsolated) || jobs.some(isIsolated)) return;
    const worker = this.findWorker(lease);
    if (worker) this.updateWorker(lease, worker, { ...worker, holdsIsolatedJob: false });
  }

  /** Returns the first claims of a queue, up to the one that reaches a total of `jobs` jobs. */
  firstOfQueue(queueId: number, jobs: number): readonly Claim[] {
    return this.#table.firstRows(rowRange('claim', queueId), jobs, weighRow).map(decodeClaim);
  }

  /** Returns the first claims of a lease, up to the one that reaches a total of `jobs` jobs. */
  firstOfLease(lease: number, jobs: number): readonly Claim[] {
    const claims: Claim[] = [];
    this.#table.firstRows(rowRange('claimOfLease', lease), jobs, ({ key, value }) => {
      const claimKey = rowKey('claim', [readU48BE(value, 0), readU48BE(key, fieldOffset(1))]);
      const claim = decodeClaim({ key: claimKey, value: this.#table.require(claimKey) });
      claims.push(claim);
      return claim.jobs.length;
    });
    return claims;
  }

  holdsJobs(lease: number): boolean {
    return this.#table.firstRows(rowRange('claimOfLease', lease), 1).length > 0;
  }

  findWorker(lease: number): Worker | null {
    const row = this.#table.get(rowKey('worker', [lease]));
    if (row === null) return null;
    const at = (i: number): number => readU48BE(row, i * U48_BYTES);
    const name = row.toString('utf8', NAME_AT);
    const isRepeated = (at(2) & FLAGS.isRepeated) !== 0;
    const holdsIsolatedJob = (at(2) & FLAGS.holdsIsolatedJob) !== 0;
    const removals = Math.floor(at(2) / REMOVALS_UNIT);
    return { serial: at(0), claim: at(1), isRepeated, holdsIsolatedJob, removals, name };
  }

  /** Returns whether any lease of the process with this name holds a suspect. */
  runsSuspect(name: string): boolean {
    const range = [suspectHolderKey(name, 0), suspectHolderKey(name, 2 ** 48 - 1)] as const;
    return this.#table.firstRows(range, 1).length > 0;
  }

  /** @param after Null if the lease has ended. */
  updateWorker(lease: number, before: Worker, after: Worker | null): void {
    if (before.holdsIsolatedJob && before.name)
      this.#table.remove(suspectHolderKey(before.name, lease));
    if (after === null) return this.#table.remove(rowKey('worker', [lease]));
    const { serial, claim, isRepeated, holdsIsolatedJob, removals, name } = after;
    if (holdsIsolatedJob && name) this.#table.put(suspectHolderKey(name, lease), PRESENT);
    const flags =
      (holdsIsolatedJob ? FLAGS.holdsIsolatedJob : 0) | (isRepeated ? FLAGS.isRepeated : 0);
    const row = u48s([serial, claim, flags + removals * REMOVALS_UNIT], Buffer.byteLength(name));
    row.write(name, NAME_AT);
    this.#table.put(rowKey('worker', [lease]), row);
  }

  #write(key: Buffer, lease: number, jobs: readonly Job[]): void {
    const row = encodeJobs(jobs, U48_BYTES);
    writeU48BE(row, lease, 0);
    this.#table.put(key, row);
  }
}

function isIsolated(job: Job): boolean {
  return job.isIsolated;
}

/** Returns the key of a `suspectHolder` row. A name cannot contain the separator. */
function suspectHolderKey(name: string, lease: number): Buffer {
  return rowKey('suspectHolder', [], Buffer.concat([Buffer.from(`${name}\0`), u48(lease)]));
}

/** Returns the number of jobs in a claim, or 1 for a row of a list. */
export function weighRow({ key, value: row }: Row): number {
  if (key[0] !== ROW_KINDS.claim) return 1;
  let count = 0;
  for (let at = U48_BYTES; at < row.length; at += readRecordBytes(row, at)) count += 1;
  return count;
}

export function decodeClaim({ key, value: row }: Row): Claim {
  const jobs: Job[] = [];
  for (let at = U48_BYTES; at < row.length; at += readRecordBytes(row, at))
    jobs.push(decodeJob(row, at));
  const id = readU48BE(key, fieldOffset(1));
  return { id, queueId: readOwner(key), lease: readU48BE(row, 0), jobs };
}
