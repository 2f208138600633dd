import { TXN_ITEMS_MAX } from '../../protocol/client/arguments.ts';
import { JOBS_PER_OPERATION_MAX } from '../../protocol/client/queue-operations.ts';
import type { ClientClock } from '../clock.ts';
import { describeClosed } from '../closure.ts';
import { RaftmqError } from '../error.ts';
import { policyOf } from '../error-policy.ts';
import { type Arguments, clientError, type RequestOptions, type Result } from '../request.ts';
import type { KeyOrder } from './key-order.ts';
import type { OutgoingJob } from './outgoing-job.ts';

export type PublisherContext = {
  readonly clock: ClientClock;
  readonly request: (op: string, args: Arguments, options: RequestOptions) => Promise<Result>;
  /** The timeout of a request that has none of its own. */
  readonly timeoutMs: number;
  readonly keyOrder: KeyOrder;
  /** Called when no job is waiting or in flight. */
  readonly onIdle: (queue: string) => void;
};

/** The jobs of one request. */
type Batch = {
  /** Each list is one `queue.publish`. */
  readonly steps: readonly (readonly OutgoingJob[])[];
  /** The jobs in the order of the calls, with those that were cancelled while they waited. */
  readonly taken: readonly OutgoingJob[];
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
  #addedCount = 0;
  /** The calls of `drain`, each with the number of jobs that were added before it. */
  readonly #drains: { readonly count: number; readonly resolve: () => void }[] = [];
  /** It is halved to find the job for which a batch was rejected. */
  #batchJobsMax = JOBS_PER_OPERATION_MAX;

  constructor(queue: string, context: PublisherContext) {
    this.#queue = queue;
    this.#context = context;
  }

  add(job: OutgoingJob): void {
    const { key } = job.args;
    if (key !== undefined)
      job.group = this.#context.keyOrder.enter('queue.publish', this.#queue, key);
    this.#waiting.push(job);
    this.#addedCount += 1;
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#context.clock.next(this.#flush);
  }

  /** Resolves when the jobs that were added so far are neither waiting nor in flight. */
  drain(): Promise<void> {
    return new Promise((resolve) => this.#drains.push({ count: this.#addedCount, resolve }));
  }

  /** Rejects the jobs that have not been sent. */
  close(message = describeClosed()): void {
    const error = clientError('queue.publish', 'CLOSED', message);
    for (const job of this.#waiting) job.reject(error);
  }

  readonly #flush = (): void => {
    const doneCount = this.#addedCount - this.#waiting.length;
    while (this.#drains[0] && this.#drains[0].count <= doneCount) this.#drains.shift()?.resolve();
    if (this.#waiting.length === 0) {
      this.#isBusy = false;
      this.#context.onIdle(this.#queue);
      return;
    }
    const batch = this.#takeBatch();
    // Without a job to take, the first one waits for an earlier `get` or `remove` of its key.
    const done = batch.taken.length > 0 ? this.#send(batch) : this.#waiting[0]?.group?.blocked;
    // The callers that get their IDs publish again before the next tick, and so share a batch.
    void done?.then(() => this.#context.clock.next(this.#flush));
  };

  /** Removes the next jobs from the waiting ones. */
  #takeBatch(): Batch {
    const steps: OutgoingJob[][] = [];
    // Only jobs of one priority have an order, so the others need not split a step.
    const lastByPriority: OutgoingJob[][] = [];
    let [taken, count, bytes] = [0, 0, 0];
    for (; taken < this.#waiting.length && count < this.#batchJobsMax; taken += 1) {
      const job = this.#waiting[taken] as OutgoingJob;
      if (job.isSettled) continue;
      if (job.group?.blocked) break;
      const { priority = 0 } = job.args;
      const [first, step] = [steps[0]?.[0], lastByPriority[priority]];
      // Jobs with keys never share a step, so they keep their order whatever their priorities.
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
    return { steps, taken: this.#waiting.splice(0, taken) };
  }

  async #send({ steps, taken }: Batch): Promise<void> {
    const jobs = steps.length === 1 ? (steps[0] as readonly OutgoingJob[]) : steps.flat();
    const waitingCount = this.#waiting.length;
    try {
      const results = steps.length > 0 ? await this.#request(steps) : [];
      // A key that an earlier publish of several values has used returns all their IDs.
      for (const [i, { ids, added = true }] of results.entries())
        steps[i]?.forEach((job, at) => void job.resolve({ id: ids[at] as number, added }));
      this.#batchJobsMax = Math.min(JOBS_PER_OPERATION_MAX, 2 * this.#batchJobsMax);
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) for (const job of jobs) job.reject(reason);
      else if (jobs.length > 1 && mayBeDueToOneJob(reason)) return this.#split(taken, jobs.length);
      else this.#onError(reason, jobs, waitingCount);
    }
    // A job that was cancelled in flight keeps its group until now, because it may still be added.
    for (const { group } of taken) if (group !== null) this.#context.keyOrder.leave(group);
  }

  #split(taken: readonly OutgoingJob[], sentCount: number): void {
    for (const job of taken) job.isSent = false;
    this.#waiting = [...taken, ...this.#waiting];
    this.#batchJobsMax = Math.floor(sentCount / 2);
  }

  async #request(steps: Batch['steps']): Promise<readonly Published[]> {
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

function mayBeDueToOneJob({ code, outcome }: RaftmqError): boolean {
  return outcome === 'rejected' && policyOf(code).splitsBatch === true;
}
