import { readU48BE, U48_BYTES, u48, u48s, writeU48BE } from '../engine/u48.ts';
import { decodeJob, encodeJobs, JOB_BYTES, type Job } from './job.ts';
import type { Locations } from './locations.ts';
import { fieldOffset, rowKey, rowRange, type SummedTable } from './rows.ts';

/** The running jobs that one take delivered. */
export type Claim = {
  readonly id: number;
  readonly queueId: number;
  readonly lease: number;
  readonly jobs: readonly Job[];
};

/** What is known about a lease that has taken jobs. */
export type Worker = {
  /** The highest `serial` of a take that delivered jobs, or 0, and the claim of that take. */
  readonly serial: number;
  readonly claim: number;
  readonly holdsIsolatedJob: boolean;
};

/**
 * The running jobs, and the leases that hold them:
 *
 *     claim           u48 queue ID    u48 claim    ─►  u48 lease, followed by the jobs (job.ts)
 *     claimOfLease    u48 lease       u48 claim    ─►  u48 queue ID
 *     worker          u48 lease                    ─►  the fields of `Worker` as u48
 */
export class Claims {
  readonly #table: SummedTable;
  readonly #locations: Locations;

  constructor(table: SummedTable, locations: Locations) {
    this.#table = table;
    this.#locations = locations;
  }

  find(queueId: number, id: number): Claim | null {
    const row = this.#table.get(rowKey('claim', [queueId, id]));
    return row && decodeClaim(queueId, id, row);
  }

  add(claim: Claim, serial: number | null): void {
    const { id, queueId, lease, jobs } = claim;
    const key = rowKey('claim', [queueId, id]);
    this.#write(key, lease, jobs);
    this.#locations.updateClaim(key, [], jobs);
    this.#table.put(rowKey('claimOfLease', [lease, id]), u48(queueId));
    const worker = this.findWorker(lease) ?? { serial: 0, claim: 0, holdsIsolatedJob: false };
    this.#writeWorker(lease, {
      ...(serial === null ? worker : { serial, claim: id }),
      holdsIsolatedJob: worker.holdsIsolatedJob || jobs.some(isIsolated),
    });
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
    if (worker) this.#writeWorker(lease, { ...worker, holdsIsolatedJob: false });
  }

  /**
   * Returns the first claims of a queue, up to the one that reaches a total of `jobs` jobs.
   *
   * @param from The lowest ID of a claim.
   */
  firstOfQueue(queueId: number, jobs: number, from = 0): readonly Claim[] {
    const range = [rowKey('claim', [queueId, from]), rowKey('claim', [queueId + 1])] as const;
    return this.#table
      .firstRows(range, jobs, ({ value }) => countJobs(value.length))
      .map(({ key, value }) => decodeClaim(queueId, readU48BE(key, fieldOffset(1)), value));
  }

  /** Returns the first claims of a lease, up to the one that reaches a total of `jobs` jobs. */
  firstOfLease(lease: number, jobs: number): readonly Claim[] {
    const claims: Claim[] = [];
    this.#table.firstRows(rowRange('claimOfLease', lease), jobs, ({ key, value }) => {
      const [queueId, id] = [readU48BE(value, 0), readU48BE(key, fieldOffset(1))];
      const claim = decodeClaim(queueId, id, this.#table.require(rowKey('claim', [queueId, id])));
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
    return { serial: at(0), claim: at(1), holdsIsolatedJob: at(2) === 1 };
  }

  removeWorker(lease: number): void {
    this.#table.remove(rowKey('worker', [lease]));
  }

  #writeWorker(lease: number, { serial, claim, holdsIsolatedJob }: Worker): void {
    this.#table.put(rowKey('worker', [lease]), u48s([serial, claim, holdsIsolatedJob ? 1 : 0]));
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

function countJobs(rowBytes: number): number {
  return (rowBytes - U48_BYTES) / JOB_BYTES;
}

function decodeClaim(queueId: number, id: number, row: Buffer): Claim {
  return { id, queueId, lease: readU48BE(row, 0), jobs: decodeClaimJobs(row) };
}

export function decodeClaimJobs(row: Buffer): readonly Job[] {
  const jobs: Job[] = [];
  for (let at = U48_BYTES; at < row.length; at += JOB_BYTES) jobs.push(decodeJob(row, at));
  return jobs;
}
