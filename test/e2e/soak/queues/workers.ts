/** The workers of the `jobs` workload: two kinds that last, and three that end in different ways. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Client,
  connect,
  type Job,
  type Worker,
  type WorkOptions,
} from '../../../../lib/client/client.ts';
import { clientError } from '../../../../lib/client/common/request.ts';
import type { FeatureEnvironment } from '../../../../lib/client/features/leases/environment.ts';
import { JobStream } from '../../../../lib/client/features/queues/job-stream.ts';
import { SYSTEM_PLATFORM } from '../../../../lib/client/platform/system-platform.ts';
import { SYSTEM_CLOCK } from '../../../../lib/client/time/clock.ts';
import { StallReporter } from '../../../../lib/client/time/stalls.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { JobValue, TrackedJob } from '../checks/jobs.ts';
import type { Soak } from '../context.ts';
import { settleAll } from '../load.ts';
import { hasQueues, type TrackedQueue } from './tracked-queue.ts';

/** Many faults last longer than this TTL. The `expiry` workload expects shorter leases to end. */
export const WORKER_TTL_MS = 3000;
const LASTING = { concurrency: 8, ttlMs: WORKER_TTL_MS } as const;
/** A temporary worker takes so few jobs that it cannot starve the lasting one. */
const TEMPORARY = { concurrency: 2, ttlMs: 1000 } as const;
const PREFETCH = 2;
const LIFETIME_MS = 700;
const STALL_MS = 1.6 * TEMPORARY.ttlMs;

/** The workloads fail jobs and lose leases on purpose, and the trackers judge the results. */
export function ignore(): void {}

/** Blocking the event loop would stall the whole harness, so only the renewals of a worker are dropped. */
function createEnvironment(client: Client, isStalled: () => boolean): FeatureEnvironment {
  return {
    clock: SYSTEM_CLOCK,
    stalls: new StallReporter(SYSTEM_PLATFORM),
    client: {
      request: (op, args, { timeoutMs, signal } = {}) =>
        client.request(op, args, { timeoutMs, signal }),
      watch: client.watch.bind(client),
      grantLease: client.grantLease.bind(client),
      revokeLease: client.revokeLease.bind(client),
      async renewLease(lease, options) {
        if (isStalled()) throw clientError('lease.renew', 'TIMEOUT', 'the worker has stalled');
        return await client.renewLease(lease, options);
      },
    },
  };
}

export class Workers {
  readonly #soak: Soak;
  readonly #queue: TrackedQueue;
  readonly #random: Prng;

  constructor(soak: Soak, queue: TrackedQueue, random: Prng) {
    this.#soak = soak;
    this.#queue = queue;
    this.#random = random;
    // The temporary workers can interrupt the same job one after the other.
    soak.kv.cluster.intended.push(
      (entry) => entry['event'] === 'queue.shutdown' && entry['queue'] === queue.name,
    );
  }

  get #prefetch(): number {
    return hasQueues(this.#soak, FEATURES.crashCount) ? PREFETCH : 0;
  }

  /** Starts a worker with `work`, which is never restarted. */
  startHandler(client: Client, onJob: () => void): void {
    const { signal } = this.#work(client, { ...LASTING, prefetch: this.#prefetch }, () => {
      onJob();
      return this.#pause();
    });
    signal.addEventListener('abort', () => this.#queue.fail(`a worker stopped: ${signal.reason}`));
  }

  /** Starts a worker with `jobs`, which is never restarted. */
  startStream(client: Client, onJob: () => void): void {
    const queue = this.#queue;
    const run = async (delivery: Job<JobValue>): Promise<void> => {
      const job = queue.start(delivery);
      await this.#pause();
      if (!job?.failsOnce || delivery.attempt > 1) return await queue.acknowledge(job, delivery);
      queue.tracker.stop(job, delivery, false);
      try {
        await delivery.retry();
        queue.tracker.retry(job, delivery);
      } catch (error) {
        if (!delivery.signal.aborted) throw error;
      }
    };
    void this.#soak.report.attempt(`queue ${queue.name}`, async () => {
      for await (const delivery of queue.open(client).jobs({ ...LASTING, onError: ignore })) {
        onJob();
        void this.#soak.report.attempt(`queue ${queue.name}`, () => run(delivery));
      }
      queue.fail('a stream of jobs ended by itself');
    });
  }

  /** Runs a worker for a short time, and closes it during its jobs, as a deployment does. */
  async closeWorker(client: Client): Promise<void> {
    let running = 0;
    const options = { ...TEMPORARY, prefetch: this.#prefetch };
    const worker = this.#work(client, options, async () => {
      running += 1;
      await sleep(this.#random.between(0, 300));
      running -= 1;
    });
    await sleep(LIFETIME_MS);
    await worker.close();
    if (running > 0) this.#queue.fail(`a worker closed while ${running} of its jobs were running`);
    this.#soak.jobCounts.closedWorkers += 1;
  }

  /** Closes a client whose jobs never finish, so that they must return to the queue. */
  async closeClient(): Promise<void> {
    // The cluster would keep each of its own clients in memory until the end of the run.
    const { addresses } = this.#soak.kv.cluster.nodes;
    const client = connect({ endpoints: addresses.map((address) => address.client) });
    this.#work(client, TEMPORARY, () => new Promise(() => {}));
    await sleep(LIFETIME_MS);
    await client.close({ waitMs: 0 });
    this.#soak.jobCounts.closedClients += 1;
  }

  /** Holds jobs without renewing their lease, and acknowledges them after it should have expired. */
  async stall(client: Client): Promise<void> {
    const queue = this.#queue;
    const held = new Map<Job<JobValue>, TrackedJob | null>();
    let isStalled = false;
    const environment = createEnvironment(client, () => isStalled);
    const spec = { queue: queue.name, ...TEMPORARY, onError: ignore };
    const stream = new JobStream(environment, spec, AbortSignal.timeout(LIFETIME_MS));
    for await (const job of stream as AsyncIterable<Job<JobValue>>) held.set(job, queue.start(job));
    if (held.size === 0) return;
    isStalled = true;
    await sleep(STALL_MS);
    this.#soak.jobCounts.stalledWorkers += 1;
    await settleAll([...held].map(([delivery, job]) => queue.acknowledge(job, delivery)));
  }

  #work(client: Client, options: WorkOptions, perform: () => Promise<unknown>): Worker {
    const queue = this.#queue;
    return queue.open(client).work(
      async (delivery) => {
        const job = queue.start(delivery);
        await perform();
        if (job === null) return;
        const fails = job.failsOnce && delivery.attempt === 1;
        if (!fails && job.hasResult) {
          // If the acknowledgement fails, returning must not acknowledge the job without its result.
          return await queue.acknowledge(job, delivery).catch((error: unknown) => {
            queue.fail(`the acknowledgement of job ${job.number} failed: ${error}`);
            throw error;
          });
        }
        queue.tracker.stop(job, delivery, !fails);
        if (fails) throw new Error('the first attempt fails');
      },
      { ...options, onError: ignore },
    );
  }

  /** Most jobs finish at once. The others overlap the start of a fault more often. */
  async #pause(): Promise<void> {
    if (this.#random.happens(0.05)) await sleep(this.#random.between(0, 400));
  }
}
