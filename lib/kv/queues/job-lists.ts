import { SHORT_REASON_BYTES } from '../../protocol/client/queue-operations.ts';
import type { Row } from '../engine/store.ts';
import type { Queue } from './catalog.ts';
import { decodeJob, encodeJobs, JOB_BYTES, type Job, sliceRun } from './job.ts';
import { rowKey, rowRange, type SummedTable } from './rows.ts';

/** The lists that are ordered by the time at which their jobs are ready. */
export type TimedList = 'ready' | 'isolated' | 'delayed';

export type DeadLetter = { readonly job: Job; readonly reason: string };

const ALL_LISTS = ['ready', 'isolated', 'delayed', 'dead'] as const;

/**
 * The jobs that are not running. Each row is a job or a run (job.ts), and has one of these keys:
 *
 *     ready, isolated or delayed    u48 lists    u48 readyAt    u48 ID of the last job of the run
 *     dead                          u48 lists    u48 ID
 *
 * A run is keyed by its last job, so that taking its first jobs does not move it. A dead letter's
 * row ends with the reason. These methods also update the queue's counts.
 */
export class JobLists {
  readonly #table: SummedTable;

  constructor(table: SummedTable) {
    this.#table = table;
  }

  add(queue: Queue, list: TimedList, run: Job): void {
    const key = runKey(queue, list, run);
    this.#table.put(key, encodeJobs([run]));
    if (list === 'delayed') {
      queue.dueAt = queue.delayed === 0 ? run.readyAt : Math.min(queue.dueAt, run.readyAt);
    } else if (queue.oldestAt !== null) queue.oldestAt = Math.min(queue.oldestAt, run.readyAt);
    if (list === 'ready' && (queue.ready === 0 || queue.readyFrom?.compare(key) === 1)) {
      queue.readyFrom = key;
    }
    queue[list] += run.count;
  }

  /** Returns the first runs of a list. They hold at least `jobs` jobs, if the list has that many. */
  first(queue: Queue, list: TimedList, jobs: number): readonly Job[] {
    const [start, end] = rowRange(list, queue.lists);
    const range = [(list === 'ready' && queue.readyFrom) || start, end] as const;
    return this.#table.firstRows(range, Math.min(jobs, queue[list]), countJobs).map(toJob);
  }

  /** Removes the first `count` jobs of a list, which all belong to `run`. */
  shift(queue: Queue, list: TimedList, run: Job, count = run.count): void {
    const key = runKey(queue, list, run);
    if (count === run.count) this.#table.remove(key);
    else this.#table.put(key, encodeJobs([sliceRun(run, count, run.count - count)]));
    if (list === 'ready') queue.readyFrom = key;
    queue.oldestAt = null;
    queue[list] -= count;
  }

  /** Makes up to `limit` delayed runs ready if they are due, and returns their number. */
  promoteDue(queue: Queue, now: number, limit: number): number {
    const from = rowKey('delayed', [queue.lists, queue.dueAt]);
    const due = this.#table.firstRows([from, rowKey('delayed', [queue.lists, now + 1])], limit);
    for (const run of due.map(toJob)) {
      this.shift(queue, 'delayed', run);
      this.add(queue, 'ready', run);
    }
    const rest = [due.at(-1)?.key ?? from, rowKey('delayed', [queue.lists + 1])] as const;
    const [next] = this.#table.firstRows(rest, Math.min(1, queue.delayed));
    queue.dueAt = next ? toJob(next).readyAt : 0;
    return due.length;
  }

  /** Returns the log time since which the oldest ready job has been ready, or null. */
  findOldest(queue: Queue): number | null {
    if (queue.ready + queue.isolated === 0) return null;
    queue.oldestAt ??= Math.min(
      ...[...this.first(queue, 'ready', 1), ...this.first(queue, 'isolated', 1)].map(
        ({ readyAt }) => readyAt,
      ),
    );
    return queue.oldestAt;
  }

  addDead(queue: Queue, job: Job, reason: string): void {
    const row = Buffer.concat([encodeJobs([job]), Buffer.from(reason)]);
    this.#table.put(rowKey('dead', [queue.lists, job.id]), row);
    queue.dead += 1;
    queue.reasonBytes += countReasonBytes(row);
  }

  /** Returns up to `limit` dead letters whose ID is at least `from`, in ascending order. */
  listDead({ lists }: Queue, from: number, limit: number): readonly DeadLetter[] {
    const range = [rowKey('dead', [lists, from]), rowKey('dead', [lists + 1])] as const;
    return this.#table
      .firstRows(range, limit)
      .map((row) => ({ job: toJob(row), reason: row.value.toString('utf8', JOB_BYTES) }));
  }

  /** Removes and returns a dead letter, or returns null if there is none with this ID. */
  removeDead(queue: Queue, id: number): Job | null {
    const key = rowKey('dead', [queue.lists, id]);
    const row = this.#table.get(key);
    if (row === null) return null;
    const job = decodeJob(row);
    queue.reasonBytes -= countReasonBytes(row);
    this.#table.remove(key);
    queue.dead -= 1;
    return job;
  }

  /** Removes and returns up to `limit` runs from lists that no queue uses any more. */
  removeAbandoned(lists: number, limit: number): readonly Job[] {
    const runs: Job[] = [];
    for (const list of ALL_LISTS) {
      for (const row of this.#table.firstRows(rowRange(list, lists), limit - runs.length)) {
        this.#table.remove(row.key);
        runs.push(toJob(row));
      }
    }
    return runs;
  }
}

/** Returns the part of a dead letter's row that counts against the quota, besides the job itself. */
export function countReasonBytes({ length }: Buffer): number {
  return Math.max(0, length - JOB_BYTES - SHORT_REASON_BYTES);
}

function runKey({ lists }: Queue, list: TimedList, { id, count, readyAt }: Job): Buffer {
  return rowKey(list, [lists, readyAt, id + count - 1]);
}

function toJob({ value }: Row): Job {
  return decodeJob(value);
}

function countJobs(row: Row): number {
  return toJob(row).count;
}
