/** The replies to `queue.result`, and the jobs that await one. No session stores them, so their text may change. */
import { type ErrorReply, errorReply } from '../../protocol/client/request.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import type { JobObserver, ResultReply } from '../../storage/queue-hooks.ts';
import type { Job } from './job.ts';
import type { Queue } from './queue.ts';
import type { CompletedJob } from './tables/completed-jobs.ts';

export function jobCompleted(
  queue: string,
  { job, result, resultError }: CompletedJob,
): ResultReply {
  if (resultError) return resultNotStored(queue, job.id, Buffer.from(resultError).toString());
  if (result === null) return { ok: true, completed: true };
  // The copy outlives the log entry or the row.
  return { ok: true, completed: true, value: new Raw(Buffer.from(result)) };
}

export function resultNotStored(queue: string, id: number, cause: string): ErrorReply {
  return errorReply(
    'NO_RESULT',
    `${nameJob(queue, id)} has completed, but its result was not stored: ${cause}`,
  );
}

export function jobFailed(queue: string, id: number, reason: string): ErrorReply {
  return errorReply('JOB_FAILED', `${nameJob(queue, id)} has failed: ${reason}`);
}

export function jobGone(queue: string, id: number): ErrorReply {
  const message = `${nameJob(queue, id)} does not exist: it was removed, or it has ended and its record is gone; check the ID, or raise keepCompleted and maxBytes to keep records for longer`;
  return errorReply('NO_RESULT', message);
}

export function jobRepeats(queue: string, id: number): ErrorReply {
  const message = `${nameJob(queue, id)} repeats, so it has no final result; list the completed jobs to see the result of each run`;
  return errorReply('BAD_REQUEST', message);
}

export function keepsNoResults(queue: string): ErrorReply {
  const message = `the queue ${JSON.stringify(queue)} keeps no completed jobs, so it has no results; configure keepCompleted before publishing`;
  return errorReply('BAD_REQUEST', message);
}

function nameJob(queue: string, id: number): string {
  return `job ${id} of the queue ${JSON.stringify(queue)}`;
}

/**
 * Collects the ends of the jobs for which this node's clients wait. It is not part of the replicated state.
 * The reply is made as the job ends, because the same batch of entries may already remove its record.
 */
export class AwaitedJobs implements JobObserver {
  /** The name of the queue of each job. */
  readonly #queues = new Map<number, string>();
  readonly ended = new Map<number, ResultReply>();

  add(queue: string, id: number): void {
    this.#queues.set(id, queue);
  }

  delete(id: number): void {
    this.#queues.delete(id);
    this.ended.delete(id);
  }

  /** Only the first call for a job has an effect. */
  end(id: number, createReply: (queue: string, id: number) => ResultReply): void {
    const queue = this.#queues.get(id);
    if (queue === undefined) return;
    this.#queues.delete(id);
    this.ended.set(id, createReply(queue, id));
  }

  onDiscarded(runs: readonly Job[]): void {
    if (this.#queues.size === 0) return;
    for (const { id, count } of runs) for (let i = 0; i < count; i += 1) this.end(id + i, jobGone);
  }

  onHistoryDisabled({ name }: Queue): void {
    for (const [id, queue] of this.#queues) if (queue === name) this.end(id, keepsNoResults);
  }
}
