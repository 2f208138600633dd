import { TXN_ITEMS_MAX } from '../../protocol/client/arguments.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import type { ClientClock } from '../clock.ts';
import { RaftmqError } from '../error.ts';
import { policyOf } from '../error-policy.ts';
import { type Arguments, clientError, type RequestOptions, type Result } from '../request.ts';
import type { OutgoingJob } from './outgoing-job.ts';

export type PublisherContext = {
  readonly clock: ClientClock;
  readonly request: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  /** The timeout of a request that has none of its own. */
  readonly timeoutMs: number;
  /** Called when no job is waiting or in flight. */
  readonly onIdle: () => void;
};

/** Below cluster version 6, the result does not say whether `once` has found an earlier job. */
type Published = { readonly ids: readonly number[]; readonly added?: boolean };

/** A batch stays within the default limit of a node. With a lower limit, it is split. */
const BATCH_BYTES_MAX = 1_000_000;
/** The most that a `txn` step takes in addition to its values and its keys. */
const STEP_BYTES = 384;

/**
 * Publishes the jobs of one queue in the order of the calls. Sessions deduplicate writes but do not
 * order them, so only one request is in flight. The jobs that arrive meanwhile form the next one.
 */
export class Publisher {
  readonly #queue: string;
  readonly #context: PublisherContext;
  #waiting: OutgoingJob[] = [];
  #isBusy = false;
  /** It is halved to find the job for which a batch was rejected. */
  #batchJobsMax = JOBS_PER_OPERATION_MAX;

  constructor(queue: string, context: PublisherContext) {
    this.#queue = queue;
    this.#context = context;
  }

  add(job: OutgoingJob): void {
    this.#waiting.push(job);
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#context.clock.next(this.#flush);
  }

  /** Rejects the jobs that have not been sent. */
  close(): void {
    const error = clientError('queue.publish', 'CLOSED', 'the client is closed');
    for (const job of this.#waiting.splice(0)) job.reject(error);
  }

  readonly #flush = (): void => {
    const steps = this.#takeBatch();
    if (steps.length > 0) {
      // The callers that get their IDs publish again before the next tick, and so share a batch.
      void this.#send(steps).then(() => this.#context.clock.next(this.#flush));
      return;
    }
    this.#isBusy = false;
    this.#context.onIdle();
  };

  /** Removes the next jobs from the waiting ones. Each list of the result is one `queue.publish`. */
  #takeBatch(): readonly (readonly OutgoingJob[])[] {
    const steps: OutgoingJob[][] = [];
    // Only jobs of one priority have an order, so the others need not split a step.
    const lastByPriority: OutgoingJob[][] = [];
    let [taken, count, bytes] = [0, 0, 0];
    for (; taken < this.#waiting.length && count < this.#batchJobsMax; taken += 1) {
      const job = this.#waiting[taken] as OutgoingJob;
      if (job.isSettled) continue;
      const { priority = 0 } = job.args;
      const [first, step] = [steps[0]?.[0], lastByPriority[priority]];
      const isSameStep = step?.[0]?.canShareStep(job) === true;
      bytes += isSameStep ? job.bytes : job.bytes + STEP_BYTES;
      if (first && (bytes > BATCH_BYTES_MAX || first.timeoutMs !== job.timeoutMs)) break;
      if (isSameStep) step?.push(job);
      else if (steps.length < TXN_ITEMS_MAX) {
        lastByPriority[priority] = [job];
        steps.push(lastByPriority[priority]);
      } else break;
      job.isSent = true;
      count += 1;
    }
    this.#waiting.splice(0, taken);
    return steps;
  }

  async #send(steps: readonly (readonly OutgoingJob[])[]): Promise<void> {
    const jobs = steps.length === 1 ? (steps[0] as readonly OutgoingJob[]) : steps.flat();
    const waitingCount = this.#waiting.length;
    try {
      const results = await this.#request(steps);
      // A key that an earlier publish of several values has used returns all their IDs.
      for (const [i, { ids, added = true }] of results.entries())
        steps[i]?.forEach((job, at) => void job.resolve(ids[at] as number, added));
      this.#batchJobsMax = Math.min(JOBS_PER_OPERATION_MAX, 2 * this.#batchJobsMax);
    } catch (reason) {
      if (reason instanceof RaftmqError) this.#onError(reason, jobs, waitingCount);
      else for (const job of jobs) job.reject(reason);
    }
  }

  async #request(steps: readonly (readonly OutgoingJob[])[]): Promise<readonly Published[]> {
    const { request } = this.#context;
    const options = { timeoutMs: steps[0]?.[0]?.timeoutMs };
    const publishes = steps.map((jobs) => {
      const values = jobs.map(({ value }) => value);
      return { queue: this.#queue, values, ...jobs[0]?.args };
    });
    if (publishes.length === 1)
      return [(await request('queue.publish', publishes[0] as Arguments, options)) as Published];
    const then = publishes.map((args) => ({ op: 'queue.publish', ...args }));
    const { results } = await request('txn', { then }, options);
    return results as readonly Published[];
  }

  /** @param waitingCount The number of jobs that were already waiting when `jobs` were sent. */
  #onError(error: RaftmqError, jobs: readonly OutgoingJob[], waitingCount: number): void {
    const { code, outcome, reply } = error;
    const { splitsBatch, isFull } = policyOf(code);
    if (jobs.length > 1 && outcome === 'rejected' && splitsBatch) {
      for (const job of jobs) job.isSent = false;
      this.#waiting = [...jobs, ...this.#waiting];
      this.#batchJobsMax = Math.floor(jobs.length / 2);
      return;
    }
    const own = error.op === 'txn' ? new RaftmqError('queue.publish', reply) : error;
    for (const job of jobs) job.reject(own);
    if (outcome === 'rejected' && isFull) {
      // Jobs that are no smaller would have been rejected too, unless they repeat a key.
      const { bytes } = jobs[0] as OutgoingJob;
      for (const job of this.#waiting.slice(0, waitingCount)) {
        if (!job.hasKey && job.bytes >= bytes) job.reject(own);
      }
    } else if (!splitsBatch) this.#rejectOverdue(error);
  }

  /** Without this, each batch that waits behind a failed one would add a timeout of its own. */
  #rejectOverdue({ code, reply }: RaftmqError): void {
    const cutoff = this.#context.clock.now() - this.#context.timeoutMs;
    const message = `the job was not sent, because an earlier publish failed: ${reply.message}`;
    const error = clientError('queue.publish', code, message);
    for (const job of this.#waiting) {
      if (job.timeoutMs === undefined && job.createdAtMs <= cutoff) job.reject(error);
    }
  }
}
