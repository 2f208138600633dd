import type { Job, QueueInfo } from '../../../lib/client/features/queues/types.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { CheckedContext } from '../context.ts';
import type { TakenJob } from '../history/queue-request.ts';
import { DRIFT_MAX, hasAccurateClocks } from './beliefs.ts';

type StoredJob = { readonly id: number; readonly value: unknown };

/** What the clients know about a job. Its value identifies it. */
type JobRecord = {
  readonly sentAt: Millis;
  readonly delayMs: Millis;
  /** Null until a publish has returned it, or the job has been seen. */
  id: number | null;
  isRejected: boolean;
  /** The latest delivery. */
  holder: Job | null;
  hasSentSteps: boolean;
  acknowledgement: 'plain' | 'with steps' | null;
};

/** Checks the guarantees of a work queue, as its producers and workers observe them. */
export class JobChecker {
  readonly #sim: CheckedContext;
  readonly #maxAttempts: number;
  readonly #hasAccurateClocks: boolean;
  readonly #records = new Map<unknown, JobRecord>();
  readonly #valuesById = new Map<number, unknown>();
  readonly #idsByOnceKey = new Map<string, number>();

  constructor(sim: CheckedContext, maxAttempts: number) {
    this.#sim = sim;
    this.#maxAttempts = maxAttempts;
    this.#hasAccurateClocks = hasAccurateClocks(sim.plan);
  }

  /** Returns a unique value for a publish that is about to be sent. */
  createValue(delayMs: Millis): string {
    const value = `job${this.#records.size + 1}`;
    const state = { id: null, isRejected: false, holder: null, acknowledgement: null };
    const sentAt = this.#sim.eventQueue.now;
    this.#records.set(value, { sentAt, delayMs, hasSentSteps: false, ...state });
    return value;
  }

  onPublished(job: StoredJob, once: string | undefined): void {
    if (once === undefined) return void this.#identify(job);
    // This ID may belong to the value of another publish.
    const first = this.#idsByOnceKey.get(once) ?? job.id;
    invariant(first === job.id, `the once key ${once} returned ID ${first} and then ${job.id}`);
    this.#idsByOnceKey.set(once, first);
  }

  onRejected(value: string): void {
    const record = this.#records.get(value) as JobRecord;
    invariant(record.id === null, `the publish of ${value} was rejected after its delivery`);
    record.isRejected = true;
  }

  onTake(jobs: readonly TakenJob[], sentAt: Millis): void {
    const isLater = ({ value }: TakenJob) => (this.#records.get(value)?.sentAt ?? 0) > sentAt;
    if (jobs.some(isLater)) this.#sim.checker.coverage.takeWoken += 1;
  }

  onStarted(job: Job): void {
    const { id, attempt } = job;
    const record = this.#identify(job);
    const max = this.#maxAttempts;
    invariant(
      attempt >= 1 && attempt <= max,
      `job ${id} was delivered for attempt ${attempt} of ${max}`,
    );
    if (record.holder !== null) this.#sim.checker.coverage.jobRedelivered += 1;
    record.holder = job;
    if (!this.#hasAccurateClocks) return;
    invariant(record.acknowledgement === null, `job ${id} was delivered after its acknowledgement`);
    const elapsedMs = this.#sim.eventQueue.now - record.sentAt;
    invariant(
      elapsedMs >= record.delayMs * (1 - DRIFT_MAX),
      `job ${id} was delivered after ${Math.round(elapsedMs)} ms, but its delay is ${record.delayMs} ms`,
    );
  }

  /** Checks that a job that has not been settled goes to no other worker before its signal aborts. */
  checkExclusive(job: Job): void {
    if (job.signal.aborted || !this.#hasAccurateClocks) return;
    invariant(this.#identify(job).holder === job, `two workers hold job ${job.id}`);
  }

  onStepsSent(job: Job): void {
    this.#identify(job).hasSentSteps = true;
  }

  onAcknowledged(job: Job, hasSteps: boolean): void {
    const record = this.#identify(job);
    invariant(record.acknowledgement === null, `job ${job.id} was acknowledged twice`);
    record.acknowledgement = hasSteps ? 'with steps' : 'plain';
  }

  /** Checks that every job has run or is dead, once the queue has only dead letters. */
  checkDrained({ published, acknowledged }: QueueInfo, dead: readonly StoredJob[]): void {
    const deadRecords = new Set(dead.map((job) => this.#identify(job)));
    for (const record of this.#records.values()) {
      const { id, holder, acknowledgement } = record;
      if (deadRecords.has(record))
        invariant(acknowledgement === null, `job ${id} is both acknowledged and dead`);
      else invariant(id === null || holder !== null, `job ${id} is gone, but has never run`);
    }
    invariant(
      published === acknowledged + dead.length,
      `${published} jobs were published, but ${acknowledged} are acknowledged and ${dead.length} dead`,
    );
  }

  /** Checks how often the two steps that accompany some acknowledgements have taken effect. */
  checkSteps(increments: number, receipts: number): void {
    const records = [...this.#records.values()];
    const min = records.filter(({ acknowledgement }) => acknowledgement === 'with steps').length;
    const max = records.filter(({ hasSentSteps }) => hasSentSteps).length;
    invariant(
      increments === receipts && increments >= min && increments <= max,
      `${min} to ${max} jobs were acknowledged with steps, which made ${increments} increments and ${receipts} receipts`,
    );
  }

  /** Checks that a job was published, and that each value has one ID and each ID one value. */
  #identify({ id, value }: StoredJob): JobRecord {
    const record = this.#records.get(value);
    invariant(record !== undefined, `job ${id} has the value ${value}, which was never published`);
    invariant(!record.isRejected, `job ${id} exists, although its publish was rejected`);
    record.id ??= id;
    invariant(record.id === id, `${value} has the IDs ${record.id} and ${id}`);
    const known = this.#valuesById.get(id) ?? value;
    invariant(known === value, `job ${id} has the values ${known} and ${value}`);
    this.#valuesById.set(id, value);
    return record;
  }
}
