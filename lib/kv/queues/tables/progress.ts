import { readU48BE, U48_BYTES, u48s } from '../../engine/u48.ts';
import { type Job, setExtras } from '../job.ts';
import type { QueueCatalog } from './catalog.ts';
import { rowKey, type SummedTable } from './rows.ts';

const VALUE_AT = 3 * U48_BYTES;

type Report = { readonly queueId: number; readonly claim: number; readonly serial: number };

/**
 * The last progress that was reported for the current run of each job. A completed job has it in its record instead.
 *
 *     progress    u48 job ID    ─►  u48 queue ID    u48 claim    u48 serial    the value
 */
export class JobProgress {
  readonly #table: SummedTable;
  readonly #catalog: QueueCatalog;

  constructor(table: SummedTable, catalog: QueueCatalog) {
    this.#table = table;
    this.#catalog = catalog;
  }

  find(job: Job): Buffer | null {
    if (!job.extras.hasProgress) return null;
    return Buffer.from(this.#table.require(progressKey(job)).subarray(VALUE_AT));
  }

  /** Returns whether the same delivery has already made this report or a later one. */
  isOutdated(job: Job, { claim, serial }: Report): boolean {
    if (!job.extras.hasProgress || serial === 0) return false;
    const row = this.#table.require(progressKey(job));
    return readU48BE(row, U48_BYTES) === claim && readU48BE(row, 2 * U48_BYTES) >= serial;
  }

  /** Replaces the progress of a job. Like `clear`, it updates the job, which the caller must store. */
  set(job: Job, { queueId, claim, serial }: Report, value: Uint8Array): void {
    this.clear(job);
    const row = u48s([queueId, claim, serial], value.length);
    row.set(value, VALUE_AT);
    this.#table.put(progressKey(job), row);
    this.#count(row, 1);
    setExtras(job, { hasProgress: true });
  }

  /** Passes the progress of a job to its copy, which has the same flags. */
  move(job: Job, copy: Job): void {
    if (!job.extras.hasProgress) return;
    this.#table.put(progressKey(copy), Buffer.from(this.#table.require(progressKey(job))));
    this.#remove(job);
  }

  clear(job: Job): void {
    if (!job.extras.hasProgress) return;
    this.#count(this.#table.require(progressKey(job)), -1);
    this.#remove(job);
  }

  #remove(job: Job): void {
    this.#table.remove(progressKey(job));
    setExtras(job, { hasProgress: false });
  }

  /** The row names its queue, because a purged job is removed without it. */
  #count(row: Buffer, sign: 1 | -1): void {
    const queue = this.#catalog.findById(readU48BE(row, 0));
    if (queue === null) return;
    queue.progressBytes += sign * (row.length - VALUE_AT);
    this.#catalog.touch(queue);
  }
}

function progressKey({ id }: Job): Buffer {
  return rowKey('progress', [id]);
}
