import type { Job } from '../../../lib/client/features/queues/types.ts';
import { WALL_TOLERANCE_MS } from '../../../lib/raft/log-clock.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import type { CheckedContext } from '../context.ts';
import { hasAccurateClocks } from './beliefs.ts';

type Publish = {
  readonly key: string;
  readonly maxAttempts: number;
  readonly sentAt: Millis;
  /** Infinity while the outcome is unknown, because the publish may still take effect. */
  confirmedAt: Millis;
  hasRun: boolean;
};

/** Checks the guarantees of keys and repeating jobs, as producers and workers observe them. */
export class KeyedJobChecker {
  readonly #sim: CheckedContext;
  readonly #hasAccurateClocks: boolean;
  /** By value. */
  readonly #publishes = new Map<unknown, Publish>();
  readonly #running = new Map<Job, { readonly isAlive: boolean }>();
  /** By key, the most recently sent value that has run. */
  readonly #newest = new Map<string, Publish>();
  readonly #acknowledged = new Map<string | undefined, number>();
  /** By key, the last delivery of each repeating job. */
  readonly #lastRuns = new Map<string | undefined, Job>();

  constructor(sim: CheckedContext) {
    this.#sim = sim;
    this.#hasAccurateClocks = hasAccurateClocks(sim.plan);
  }

  /** Returns a unique value for a publish that is about to be sent. */
  createValue(key: string, maxAttempts: number): string {
    const value = `${key} ${this.#publishes.size + 1}`;
    const times = { sentAt: this.#sim.eventQueue.now, confirmedAt: Number.POSITIVE_INFINITY };
    this.#publishes.set(value, { key, maxAttempts, hasRun: false, ...times });
    return value;
  }

  onPublished(value: string): void {
    this.#find(value).confirmedAt = this.#sim.eventQueue.now;
  }

  hasRun(value: string): boolean {
    return this.#find(value).hasRun;
  }

  countAcknowledged(key: string): number {
    return this.#acknowledged.get(key) ?? 0;
  }

  /** @param periodMs The time between the ticks, if the job repeats. */
  onStarted(job: Job, host: { readonly isAlive: boolean }, periodMs: Millis | undefined): void {
    const { key, value, attempt, maxAttempts } = job;
    const publish = this.#find(value);
    publish.hasRun = true;
    invariant(key === publish.key, `${value} was delivered with the key ${key}`);
    invariant(
      maxAttempts === publish.maxAttempts && attempt <= maxAttempts,
      `${value} has ${publish.maxAttempts} attempts, but was delivered for ${attempt} of ${maxAttempts}`,
    );
    // Without accurate clocks, a worker may start a job after its lease has ended.
    if (!this.#hasAccurateClocks || job.signal.aborted) return;
    for (const [other, { isAlive }] of this.#running) {
      const overlaps = other.key === key && isAlive && !other.signal.aborted;
      invariant(!overlaps, `${value} started while ${other.value} was running`);
    }
    this.#running.set(job, host);
    if (periodMs === undefined) this.#checkOrder(publish, value);
    else this.#checkTick(publish, periodMs);
    this.#checkRunIdentity(job);
  }

  /** A delivery either continues the last run, or serves a later tick. */
  #checkRunIdentity(job: Job): void {
    const { key, tickAt, delivery = 0 } = job;
    if (tickAt === undefined) return;
    const { tickAt: lastTick = 0, delivery: lastDelivery = 0 } = this.#lastRuns.get(key) ?? {};
    invariant(
      tickAt > lastTick || (tickAt === lastTick && delivery > lastDelivery),
      `the repeating job ${key} had delivery ${delivery} of tick ${tickAt} after delivery ${lastDelivery} of tick ${lastTick}`,
    );
    this.#lastRuns.set(key, job);
  }

  onFinished(job: Job): void {
    this.#running.delete(job);
  }

  onAcknowledged({ key = '' }: Job): void {
    this.#acknowledged.set(key, this.countAcknowledged(key) + 1);
  }

  #checkOrder(publish: Publish, value: unknown): void {
    const newest = this.#newest.get(publish.key) ?? publish;
    invariant(publish.confirmedAt >= newest.sentAt, `${value} ran after a newer value of its key`);
    if (publish.sentAt >= newest.sentAt) this.#newest.set(publish.key, publish);
  }

  /** Each acknowledged run has used up a tick, and the job was first published after time 0. */
  #checkTick({ key }: Publish, periodMs: Millis): void {
    const ticks = Math.floor((this.#sim.eventQueue.now + WALL_TOLERANCE_MS) / periodMs);
    const runs = this.countAcknowledged(key) + 1;
    invariant(runs <= ticks, `the repeating job ${key} started run ${runs} after ${ticks} ticks`);
  }

  #find(value: unknown): Publish {
    const publish = this.#publishes.get(value);
    invariant(publish !== undefined, `a job has the value ${value}, which was never published`);
    return publish;
  }
}
