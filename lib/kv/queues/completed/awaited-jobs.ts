import type { JobObserver, ResultReply } from '../../../storage/queue-hooks.ts';
import type { Job } from '../job.ts';
import type { Queue } from '../queue.ts';
import { jobGone, keepsNoResults } from './result-replies.ts';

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
