import { SHORT_REASON_BYTES } from '../../../protocol/client/queue-operations.ts';
import type { Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import { rowKey, type SummedTable } from './rows.ts';

const LEASE_EXPIRED = 'the lease of the worker expired';

/**
 * Why the last attempt failed, for the jobs that will run again. It is stored from cluster version 6.
 * A dead letter has its reason in its own row instead.
 *
 *     reason    u48 job ID    ─►  the text
 */
export class FailureReasons {
  readonly #table: SummedTable;

  constructor(table: SummedTable) {
    this.#table = table;
  }

  find(job: Job): string | null {
    if (job.hasExpired) return LEASE_EXPIRED;
    return job.hasReason ? this.#table.require(reasonKey(job)).toString() : null;
  }

  /** Returns the size of a job's reason that counts against the quota. */
  measure(job: Job): number {
    return job.hasReason ? countBytes(this.#table.lengthOf(reasonKey(job))) : 0;
  }

  /** Replaces the reason of a job that is in no claim, and updates the job. */
  set(queue: Queue, job: Job, reason: string | null): void {
    this.clear(queue, job);
    if (!reason) return;
    const row = Buffer.from(reason);
    this.#table.put(reasonKey(job), row);
    queue.retryReasonBytes += countBytes(row.length);
    job.hasReason = true;
  }

  /** @param queue Null if the job no longer counts toward any queue. */
  clear(queue: Queue | null, job: Job): void {
    job.hasExpired = false;
    if (!job.hasReason) return;
    if (queue) queue.retryReasonBytes -= this.measure(job);
    this.#table.remove(reasonKey(job));
    job.hasReason = false;
  }
}

function reasonKey({ id }: Job): Buffer {
  return rowKey('reason', [id]);
}

function countBytes(length: number): number {
  return Math.max(0, length - SHORT_REASON_BYTES);
}
