import { TXN_ITEMS_MAX } from '../../../protocol/client/arguments.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { RaftmqError } from '../../common/error.ts';
import { policyOf } from '../../common/error-policy.ts';
import {
  type Arguments,
  clientError,
  type Result,
  type SubmitOptions,
  type WriteChain,
} from '../../common/request.ts';
import type { CallPosition } from '../../requests/pending-request.ts';
import type { ClientClock } from '../../time/clock.ts';
import type { OutgoingJob } from './outgoing-job.ts';
import { toPublishArguments } from './outgoing-job.ts';

export type PublisherContext = {
  readonly clock: ClientClock;
  readonly request: (op: string, args: Arguments, options: SubmitOptions) => Promise<Result>;
  /** The timeout of a request that has none of its own. */
  readonly timeoutMs: number;
  /** Called when no job is waiting or in flight. */
  readonly onIdle: (publisher: Publisher) => void;
};

/** The jobs of one request. */
type Batch = {
  /** Each list is one `queue.publish`. */
  readonly steps: readonly (readonly OutgoingJob[])[];
  /** The jobs in the order of the calls, with those that were cancelled while they waited. */
  readonly taken: readonly OutgoingJob[];
  readonly bytes: number;
};

type Published = {
  readonly ids: readonly number[];
  readonly added?: boolean;
  readonly existing?: readonly number[];
};

/** The results are null if the cluster has skipped the batch. */
type Outcome = { readonly results: readonly Published[] | null } | { readonly reason: unknown };

type SentBatch = Batch & {
  readonly outcome: Promise<Outcome>;
  /** Whether it was sent behind another batch in flight. */
  readonly isChained: boolean;
  /** The number of jobs that had been added when it was sent. */
  readonly addedCount: number;
};

/** With this many batches in flight, new jobs wait, so that a steady flow forms large batches. */
const BUSY_BATCHES = 2;
/** The limit for jobs that do not fit into one batch. */
const BATCHES_MAX = 8;
/**
 * The batches in flight together stay within the default limit of a node for one request. With a lower
 * limit, they are split.
 */
const BATCH_BYTES_MAX = 1_000_000;
/** The most that a `txn` step takes in addition to its values and its keys. */
const STEP_BYTES = 384;
/** The same for the headers of a key and a group in their lists. */
const LABEL_BYTES = 6;

/**
 * Publishes consecutive jobs for one queue, which share a position among its calls. The batches in flight
 * form a chain, in which the cluster skips a batch unless the previous one has succeeded. Skipped jobs are
 * sent again once the whole chain has ended. Without a session, a chain has only one batch.
 */
export class Publisher {
  readonly queue: string;
  readonly position: CallPosition;
  readonly #context: PublisherContext;
  #waiting: OutgoingJob[] = [];
  readonly #inFlight: SentBatch[] = [];
  #chain: WriteChain = {};
  /** The jobs of the chain that must be sent again, and its errors, which can affect waiting jobs. */
  readonly #returned: OutgoingJob[] = [];
  readonly #failures: { readonly error: RaftmqError; readonly batch: SentBatch }[] = [];
  #isFlushScheduled = false;
  #addedCount = 0;
  /** It is halved to find the job for which a batch was rejected. */
  #batchJobsMax = JOBS_PER_OPERATION_MAX;

  constructor(queue: string, position: CallPosition, context: PublisherContext) {
    this.queue = queue;
    this.position = position;
    this.#context = context;
  }

  add(job: OutgoingJob): void {
    // The batch in flight is no longer the last one.
    this.position.write = null;
    this.#waiting.push(job);
    this.#addedCount += 1;
    if (this.#inFlight.length < BUSY_BATCHES) this.#scheduleFlush();
  }

  /** Rejects the jobs that have not been sent. */
  close(message: string): void {
    const error = clientError('queue.publish', 'CLOSED', message);
    for (const job of this.#waiting) job.reject(error);
  }

  /** The callers that get their IDs publish again before the next tick, and so share a batch. */
  readonly #scheduleFlush = (): void => {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#context.clock.next(this.#flush);
  };

  readonly #flush = (): void => {
    this.#isFlushScheduled = false;
    if (this.#inFlight.length === 0) this.#startChain();
    if (this.#returned.length > 0 || this.#failures.length > 0) return;
    if (this.#waiting.length + this.#inFlight.length === 0) return this.#context.onIdle(this);
    if (this.#inFlight.length >= BUSY_BATCHES) return;
    while (this.#waiting.length > 0 && this.#canSend) {
      const batch = this.#takeBatch();
      if (batch.taken.length === 0) break;
      this.#send(batch);
    }
  };

  get #canSend(): boolean {
    const { length } = this.#inFlight;
    if (length === 0) return true;
    // After a split, another rejection is likely, and the batches behind it would be logged in vain.
    const isSplitting = this.#batchJobsMax < JOBS_PER_OPERATION_MAX;
    return length < BATCHES_MAX && !isSplitting && this.#chain.lastSeq?.() != null;
  }

  #startChain(): void {
    this.#chain = {};
    if (this.#returned.length > 0) this.#waiting = [...this.#returned.splice(0), ...this.#waiting];
    for (const { error, batch } of this.#failures.splice(0)) this.#rejectWaiting(error, batch);
  }

  /** Removes the next jobs from the waiting ones. */
  #takeBatch(): Batch {
    const room = this.#inFlight.reduce((left, { bytes }) => left - bytes, BATCH_BYTES_MAX);
    const steps: OutgoingJob[][] = [];
    // Most jobs have an order only within their priority, so the others need not split a step.
    const lastByPriority: OutgoingJob[][] = [];
    let [taken, count, bytes] = [0, 0, 0];
    for (; taken < this.#waiting.length && count < this.#batchJobsMax; taken += 1) {
      const job = this.#waiting[taken] as OutgoingJob;
      if (job.isSettled) continue;
      const { priority = 0 } = job.args;
      const [first, step] = [steps[0]?.[0], lastByPriority[priority]];
      const keepsOrder = step === steps.at(-1) || !(job.isOrdered || step?.at(-1)?.isOrdered);
      const isSameStep = keepsOrder && step?.[0]?.canShareStep(job) === true;
      const jobBytes =
        job.bytes + (job.isOrdered ? LABEL_BYTES : 0) + (isSameStep ? 0 : STEP_BYTES);
      if (bytes + jobBytes > room && (first || this.#inFlight.length > 0)) break;
      if (first && first.timeoutMs !== job.timeoutMs) break;
      if (isSameStep) step?.push(job);
      else if (steps.length < TXN_ITEMS_MAX) {
        lastByPriority[priority] = [job];
        steps.push(lastByPriority[priority]);
      } else break;
      job.isSent = true;
      count += 1;
      bytes += jobBytes;
    }
    return { steps, taken: this.#waiting.splice(0, taken), bytes };
  }

  #send({ steps, taken, bytes }: Batch): void {
    const [outcome, isChained] = [this.#request(steps), this.#inFlight.length > 0];
    this.#inFlight.push({ steps, taken, bytes, outcome, isChained, addedCount: this.#addedCount });
    if (!isChained) void this.#settleInOrder();
  }

  async #request(steps: Batch['steps']): Promise<Outcome> {
    if (steps.length === 0) return { results: [] };
    const part = { position: this.position, isLast: this.#waiting.length === 0 };
    const maySplit = steps.length > 1 || Number(steps[0]?.length) > 1;
    const options = { timeoutMs: steps[0]?.[0]?.timeoutMs, chain: this.#chain, part, maySplit };
    const publishes = steps.map((jobs) => toPublishArguments(this.queue, jobs));
    const then = steps.length > 1 && publishes.map((args) => ({ op: 'queue.publish', ...args }));
    try {
      const reply = then
        ? await this.#context.request('txn', { then }, options)
        : await this.#context.request('queue.publish', publishes[0] as Arguments, options);
      if (reply['skipped']) return { results: null };
      return { results: (then ? reply['results'] : [reply]) as readonly Published[] };
    } catch (reason) {
      return { reason };
    }
  }

  async #settleInOrder(): Promise<void> {
    for (let batch = this.#inFlight[0]; batch; batch = this.#inFlight[0]) {
      const outcome = await batch.outcome;
      const hasEnded =
        'reason' in outcome
          ? this.#onError(batch, outcome.reason)
          : this.#onReply(batch, outcome.results);
      for (const job of hasEnded ? [] : batch.taken) {
        job.isSent = false;
        this.#returned.push(job);
      }
      this.#inFlight.shift();
      this.#scheduleFlush();
    }
  }

  /** Returns false if the jobs must be sent again. */
  #onReply({ steps }: SentBatch, results: readonly Published[] | null): boolean {
    if (results === null) return false;
    // A key that an earlier publish of several values has used returns all their IDs.
    for (const [i, { ids, added = true, existing }] of results.entries()) {
      const found = existing && new Set(existing);
      for (const [at, job] of (steps[i] ?? []).entries())
        job.resolve({ id: ids[at] as number, added: added && !found?.has(at) });
    }
    this.#batchJobsMax = Math.min(JOBS_PER_OPERATION_MAX, 2 * this.#batchJobsMax);
    return true;
  }

  /** Returns false if the jobs must be sent again. */
  #onError(batch: SentBatch, reason: unknown): boolean {
    const jobs = batch.steps.flat();
    if (!(reason instanceof RaftmqError)) {
      for (const job of jobs) job.reject(reason);
      return true;
    }
    const isRejected = reason.outcome === 'rejected';
    if (isRejected && batch.isChained && policyOf(reason.code).breaksChain) return false;
    if (isRejected && jobs.length > 1 && policyOf(reason.code).splitsBatch) {
      this.#batchJobsMax = Math.min(this.#batchJobsMax, Math.floor(jobs.length / 2));
      return false;
    }
    const error = reason.op === 'txn' ? new RaftmqError('queue.publish', reason.reply) : reason;
    for (const job of jobs) job.reject(error);
    this.#failures.push({ error, batch });
    return true;
  }

  #rejectWaiting(error: RaftmqError, { steps, addedCount }: SentBatch): void {
    const { splitsBatch, isFull } = policyOf(error.code);
    if (error.outcome === 'rejected' && isFull) {
      // Jobs that were waiting and are no smaller would have been rejected too, unless they repeat a key.
      const bytes = Number(steps[0]?.[0]?.bytes);
      const count = Math.max(0, this.#waiting.length - (this.#addedCount - addedCount));
      for (const job of this.#waiting.slice(0, count)) {
        if (!job.hasKey && job.bytes >= bytes) job.reject(error);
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
