import { isDeepStrictEqual } from 'node:util';
import type { DeadLetter, Job, QueueInfo } from '../../../../lib/client/client.ts';

export type JobValue = { readonly number: number; readonly padding: Buffer };

/** How a job is published, and what its workers do with it. */
export type JobPlan = {
  readonly bytes: number;
  readonly delayMs?: number;
  /** The transaction that publishes the job adds its number to a counter. */
  readonly isInTxn?: boolean;
  /** The acknowledgement adds the number of the job to a counter. */
  readonly hasResult?: boolean;
  readonly failsOnce?: boolean;
};

type Delivery = Pick<Job<JobValue>, 'attempt' | 'id' | 'signal' | 'value'>;

export type TrackedJob = JobPlan & {
  readonly number: number;
  readonly dueAt: number;
  id: number | null;
  outcome: 'unknown' | 'confirmed' | 'rejected';
  /** The lowest and the highest attempt that the next delivery may have. */
  attemptMin: number;
  attemptMax: number;
  /** The delivery whose handler is running. */
  running: Delivery | null;
  isDelivered: boolean;
  isFinished: boolean;
  isAcknowledged: boolean;
};

/** The sums of the numbers of the jobs that have `isInTxn` and `hasResult`. */
export type JobCounters = { published: number; results: number };

/** A finished job can return when its lease ends, so it is remembered until this many others finish. */
const REMEMBERED_JOBS = 20_000;

export function createValue({ number, bytes }: TrackedJob): JobValue {
  return { number, padding: Buffer.alloc(bytes, `${number},`) };
}

/** Follows the jobs of one queue from publish to acknowledgement, in bounded memory. */
export class JobTracker {
  readonly #fail: (problem: string) => void;
  readonly #keepsAttempts: boolean;
  readonly #jobs = new Map<number, TrackedJob>();
  readonly #expected: JobCounters = { published: 0, results: 0 };
  #retired: [older: number[], newer: number[]] = [[], []];
  #created = 0;
  #waiting = 0;
  #delivered = 0;
  #lastInOrder = { number: 0, id: 0 };

  /**
   * @param fail Reports a finding. Throwing would only make a worker retry its job.
   * @param keepsAttempts Whether the cluster is new enough that the end of a lease uses no attempt.
   */
  constructor(fail: (problem: string) => void, keepsAttempts = true) {
    this.#fail = fail;
    this.#keepsAttempts = keepsAttempts;
  }

  get size(): number {
    return this.#jobs.size;
  }

  /** The number of confirmed jobs that wait for their first delivery. */
  get waiting(): number {
    return this.#waiting;
  }

  create(plan: JobPlan): TrackedJob {
    const job: TrackedJob = {
      ...plan,
      number: ++this.#created,
      dueAt: performance.now() + (plan.delayMs ?? 0),
      id: null,
      outcome: 'unknown',
      attemptMin: 1,
      attemptMax: 1,
      running: null,
      isDelivered: false,
      isFinished: false,
      isAcknowledged: false,
    };
    this.#jobs.set(job.number, job);
    return job;
  }

  confirm(job: TrackedJob, id: number): void {
    if (job.outcome !== 'confirmed' && !job.isDelivered) this.#waiting += 1;
    job.outcome = 'confirmed';
    this.#identify(job, id);
  }

  /** Checks that the IDs of these jobs follow the order of the calls, as do those of earlier calls. */
  checkOrder(jobs: readonly TrackedJob[]): void {
    for (const { number, id, outcome } of jobs) {
      if (outcome !== 'confirmed' || id === null) continue;
      const last = this.#lastInOrder;
      if (id <= last.id) {
        this.#fail(`job ${number} has the ID ${id}, but job ${last.number} has the ID ${last.id}`);
      }
      this.#lastInOrder = { number, id };
    }
  }

  /** Records a publish that failed and is not repeated. */
  abandon(job: TrackedJob, outcome: 'rejected' | 'unknown'): void {
    job.outcome = outcome;
    this.#checkNotRejected(job);
    this.#retire(job);
  }

  /** Checks a delivery. Returns null if the job is not known. */
  start(delivery: Delivery): TrackedJob | null {
    const { id, value, signal } = delivery;
    const job = this.#jobs.get(value?.number);
    if (!job) {
      this.#fail(`job ${value?.number} with the ID ${id} was never published, or ended long ago`);
      return null;
    }
    if (!isDeepStrictEqual(value, createValue(job))) this.#fail(`job ${job.number} was altered`);
    const earlyMs = Math.floor(job.dueAt - performance.now());
    if (earlyMs > 0) this.#fail(`job ${job.number} was delivered ${earlyMs} ms early`);
    this.#identify(job, id);
    if (!job.isDelivered) this.#countFirstDelivery(job);
    // A delivery can be lost before its handler runs, and a later one may have started already.
    if (!signal.aborted) this.#checkRun(job, delivery);
    return job;
  }

  /** Records that a handler has ended. It then acknowledges the job if `isFinished` is set. */
  stop(job: TrackedJob, delivery: Delivery, isFinished: boolean): void {
    if (job.running === delivery) job.running = null;
    if (!isFinished) job.attemptMax = Math.max(job.attemptMax, delivery.attempt + 1);
    if (!isFinished || job.isFinished) return;
    job.isFinished = true;
    this.#retire(job);
  }

  /** Records a retry that the cluster has confirmed. */
  retry(job: TrackedJob, { attempt }: Delivery): void {
    job.attemptMin = Math.max(job.attemptMin, attempt + 1);
  }

  /** Records an acknowledgement that the cluster has confirmed. */
  acknowledge(job: TrackedJob): void {
    if (job.isAcknowledged) this.#fail(`job ${job.number} was acknowledged twice`);
    job.isAcknowledged = true;
  }

  /** Checks a queue that has no ready, running or delayed jobs, and the counters in its keys. */
  checkDrained(info: QueueInfo, counters: JobCounters): void {
    for (const { number, id, outcome, isFinished } of this.#jobs.values()) {
      if (outcome !== 'confirmed' || isFinished) continue;
      this.#fail(`job ${number} with the ID ${id} was lost`);
      this.#jobs.delete(number);
    }
    const figures = [
      ['dead letters', info.dead, 0],
      ['bytes', info.bytes, 0],
      ['published jobs', info.published, this.#delivered],
      ['acknowledged jobs', info.acknowledged, this.#delivered],
      ['as the counter of its publishes', counters.published, this.#expected.published],
      ['as the counter of its acknowledgements', counters.results, this.#expected.results],
    ] as const;
    for (const [name, found, expected] of figures) {
      if (found !== expected) this.#fail(`the drained queue has ${found} ${name}, not ${expected}`);
    }
  }

  #identify(job: TrackedJob, id: number): void {
    job.id ??= id;
    if (job.id !== id) this.#fail(`job ${job.number} has the two IDs ${job.id} and ${id}`);
  }

  #countFirstDelivery(job: TrackedJob): void {
    job.isDelivered = true;
    this.#delivered += 1;
    if (job.outcome === 'confirmed') this.#waiting -= 1;
    if (job.isInTxn) this.#expected.published += job.number;
    if (job.hasResult) this.#expected.results += job.number;
    this.#checkNotRejected(job);
  }

  #checkNotRejected({ number, outcome, isDelivered }: TrackedJob): void {
    if (outcome === 'rejected' && isDelivered) {
      this.#fail(`job ${number} was delivered although its publish was rejected`);
    }
  }

  #checkRun(job: TrackedJob, delivery: Delivery): void {
    const [{ number, running, attemptMin, attemptMax }, { attempt }] = [job, delivery];
    if (running && !running.signal.aborted) this.#fail(`job ${number} runs in two places`);
    if (job.isAcknowledged) this.#fail(`job ${number} returned after its acknowledgement`);
    if (attempt < attemptMin) {
      this.#fail(
        `job ${number} ran as attempt ${attempt} after it had reached attempt ${attemptMin}`,
      );
    } else if (this.#keepsAttempts && attempt > attemptMax) {
      this.#fail(`job ${number} ran as attempt ${attempt} after only ${attemptMax - 1} failures`);
    }
    job.attemptMin = this.#keepsAttempts ? attempt : attempt + 1;
    job.running = delivery;
  }

  #retire({ number }: TrackedJob): void {
    const [older, newer] = this.#retired;
    if (newer.push(number) < REMEMBERED_JOBS) return;
    for (const forgotten of older) this.#jobs.delete(forgotten);
    this.#retired = [newer, []];
  }
}

/** Checks that a worker runs jobs. It counts confirmed publishes, so that an outage does not count. */
export class WorkerProgress {
  readonly #batchesMax: number;
  #batches = 0;

  constructor(batchesMax: number) {
    this.#batchesMax = batchesMax;
  }

  onJob(): void {
    this.#batches = 0;
  }

  /** Returns what is wrong after another batch of jobs was published, or null. */
  onBatch(): string | null {
    if (++this.#batches !== this.#batchesMax) return null;
    return `the worker ran no job while ${this.#batchesMax} batches were published`;
  }
}

/** Checks the only worker of a queue, which never loses its lease and never returns a job. */
export class DeliveryOrder {
  #lastId = 0;

  /** Returns what is wrong with the next delivery, or null. */
  next({ id, attempt }: Pick<Job, 'attempt' | 'id'>): string | null {
    const lastId = this.#lastId;
    this.#lastId = id;
    if (attempt !== 1) return `the job with the ID ${id} arrived with attempt ${attempt}`;
    return id > lastId ? null : `the job with the ID ${id} arrived after the ID ${lastId}`;
  }
}

/** Returns what is wrong with the dead letters of jobs whose handler always fails, or null. */
export function checkDeadLetters(
  letters: readonly DeadLetter[],
  expected: readonly DeadLetter[],
  keepsAttempts: boolean,
): string | null {
  const found = letters.map(({ id, value, attempts, reason }, i) => {
    // In an older cluster, a fault may end the last attempt before the handler does.
    const isInterrupted = !keepsAttempts && reason.startsWith('the lease of the worker');
    return { id, value, attempts, reason: isInterrupted ? expected[i]?.reason : reason };
  });
  if (isDeepStrictEqual(found, expected)) return null;
  return `the dead letters are ${JSON.stringify(letters)}, not ${JSON.stringify(expected)}`;
}
