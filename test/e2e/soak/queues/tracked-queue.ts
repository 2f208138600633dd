import { type Client, type Job, type Queue, RaftmqError } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import {
  createValue,
  type JobPlan,
  JobTracker,
  type JobValue,
  type TrackedJob,
} from '../checks/jobs.ts';
import type { Soak } from '../context.ts';
import { settleAll } from '../load.ts';

/** A publish that has a `once` key is repeated until its outcome is known. */
export type PublishPlan = JobPlan & { readonly hasOnce?: boolean };

/** A build of an older cluster version has no queues, or lacks the features of `version`. */
export function hasQueues({ clusterVersion }: Soak, version: number = FEATURES.queues): boolean {
  return clusterVersion >= version;
}

/** Publishes and acknowledges the jobs of one queue, and reports each step to a `JobTracker`. */
export class TrackedQueue {
  readonly name: string;
  readonly tracker: JobTracker;
  readonly #soak: Soak;
  /** The publishes with a `once` key that have no ID yet. */
  readonly #toRepeat = new Set<TrackedJob>();

  constructor(soak: Soak, name: string) {
    this.name = name;
    const keepsAttempts = hasQueues(soak, FEATURES.crashCount);
    this.tracker = new JobTracker((problem) => this.fail(problem), keepsAttempts);
    this.#soak = soak;
  }

  /** Returns the handle of a client, by default that of the producer. */
  open(client: Client = this.#soak.kv.cluster.client): Queue<JobValue> {
    return client.queue<JobValue>(this.name);
  }

  fail(problem: string): void {
    this.#soak.report.fail(`queue ${this.name}`, problem);
  }

  /** Publishes jobs without awaiting each, and checks their order. */
  async publish(plans: readonly PublishPlan[]): Promise<readonly TrackedJob[]> {
    const jobs = plans.map((plan) => this.tracker.create(plan));
    try {
      await settleAll(jobs.map((job, i) => this.#publish(job, plans[i]?.hasOnce ?? false)));
    } finally {
      // A transaction does not wait for the publishes that were called before it.
      this.tracker.checkOrder(jobs.filter(({ isInTxn }) => !isInTxn));
    }
    return jobs;
  }

  /** Publishes a job again with its `once` key, which must not add a second job. */
  async repeat(job: TrackedJob, client?: Client): Promise<void> {
    this.tracker.confirm(job, await this.#send(job, true, client));
    this.#toRepeat.delete(job);
    this.#soak.jobCounts.repeated += 1;
  }

  async repeatUnknown(): Promise<void> {
    await settleAll([...this.#toRepeat].map((job) => this.repeat(job)));
  }

  /** Returns null for a job that the tracker does not know. */
  start(delivery: Job<JobValue>): TrackedJob | null {
    this.#soak.jobCounts.delivered += 1;
    if (delivery.attempt > 1) this.#soak.jobCounts.redelivered += 1;
    return this.tracker.start(delivery);
  }

  /** Ends a delivery with `ack`. The job may have gone to another worker if its signal has aborted. */
  async acknowledge(job: TrackedJob | null, delivery: Job<JobValue>): Promise<void> {
    if (job === null) return await delivery.ack();
    this.tracker.stop(job, delivery, true);
    const then = [{ op: 'increment', key: this.#key('results'), by: job.number }] as const;
    try {
      await (job.hasResult ? delivery.ack({ then }) : delivery.ack());
    } catch (error) {
      if (!(error instanceof RaftmqError && delivery.signal.aborted)) throw error;
      this.#soak.jobCounts.lateAcks += 1;
      return;
    }
    this.tracker.acknowledge(job);
    if (job.hasResult) this.#soak.jobCounts.results += 1;
  }

  /** Checks the queue after it has been drained. */
  async audit(): Promise<void> {
    const { client } = this.#soak.kv.cluster;
    const read = async (name: string): Promise<number> =>
      Number((await retryUntilDone(() => client.get(this.#key(name)))).value ?? 0);
    const counters = { published: await read('published'), results: await read('results') };
    this.tracker.checkDrained(await retryUntilDone(() => this.open().info()), counters);
  }

  async #publish(job: TrackedJob, hasOnce: boolean): Promise<void> {
    const { kv, jobCounts } = this.#soak;
    try {
      this.tracker.confirm(job, await kv.requests.measure(() => this.#send(job, hasOnce)));
      jobCounts.published += 1;
    } catch (error) {
      const isRejected = error instanceof RaftmqError && error.outcome === 'rejected';
      jobCounts[isRejected ? 'rejected' : 'unknown'] += 1;
      if (hasOnce && !isRejected) this.#toRepeat.add(job);
      else this.tracker.abandon(job, isRejected ? 'rejected' : 'unknown');
      throw error;
    }
  }

  async #send(
    job: TrackedJob,
    hasOnce: boolean,
    client: Client = this.#soak.kv.cluster.client,
  ): Promise<number> {
    const value = createValue(job);
    if (!job.isInTxn) {
      const options = { delayMs: job.delayMs, once: hasOnce ? `${job.number}` : undefined };
      return (await this.open(client).publish(value, options)).id;
    }
    const then = [
      { op: 'queue.publish', queue: this.name, values: [value] },
      { op: 'increment', key: this.#key('published'), by: job.number },
    ] as const;
    const { results } = await client.txn({ then });
    return (results[0]?.['ids'] as readonly number[] | undefined)?.[0] as number;
  }

  #key(counter: string): string {
    return `jobs/${this.name}/${counter}`;
  }
}
