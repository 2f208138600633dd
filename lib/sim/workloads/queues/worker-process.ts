import { RaftmqError } from '../../../client/error.ts';
import type { TxnOp } from '../../../client/operations.ts';
import type { Consumer } from '../../../client/queues/consumer.ts';
import { JobStream } from '../../../client/queues/job-stream.ts';
import type { Job } from '../../../client/queues/types.ts';
import { Worker } from '../../../client/queues/worker.ts';
import { sleep } from '../../../client/recipes/clock.ts';
import { hasCode } from '../../../client/recipes/recipe-requests.ts';
import { invariant } from '../../violation.ts';
import { COUNTER_KEY, QUEUE, type QueueContext, RECEIPTS_QUEUE } from './context.ts';
import type { SimQueueClient } from './queue-client.ts';

/** The probability that the process is paused before a step of a job, for up to three TTLs. */
const PAUSE_PROBABILITY = 0.04;
/** The probability of each of the less common calls and faults. */
const VARIATION_PROBABILITY = 0.15;
/** The longest life of a worker, in TTLs, unless the queue is being drained. */
const LIFE_TTLS = 6;

/**
 * A process that runs one worker or job stream of the client library. Its jobs succeed, fail and time
 * out, and it may be paused. It ends by closing the worker, by closing its client, or by crashing.
 */
export class WorkerProcess {
  readonly #context: QueueContext;
  readonly #client: SimQueueClient;

  constructor(context: QueueContext, client: SimQueueClient) {
    this.#context = context;
    this.#client = client;
  }

  /** Resolves when the process has ended. While the queue is being drained, it keeps running. */
  async run(): Promise<void> {
    const { host, prng } = this.#client;
    // A cluster version without queues rejects this, and would end a stream of jobs.
    await this.#client.insist('queue.configure', { queue: QUEUE, ...this.#context.options });
    const consumer = prng.happens(0.5) ? this.#startWorker() : this.#startStream();
    const { signal } = consumer;
    do await sleep(host.clock, prng.between(0, LIFE_TTLS * this.#context.ttlMs), signal);
    while (this.#context.isDraining && !signal.aborted);
    invariant(!signal.aborted, `a worker stopped by itself: ${signal.reason}`);
    const roll = prng.between(0, 1);
    if (roll < 0.2) await consumer.abort();
    else if (roll < 0.6) {
      consumer.stop();
      await consumer.ended;
    }
    host.stop();
  }

  get #arguments() {
    const { host, prng } = this.#client;
    const environment = { client: this.#client, clock: host.clock, defer: host.clock.defer };
    const spec = { queue: QUEUE, concurrency: prng.integer(1, 4), ttlMs: this.#context.ttlMs };
    return { environment, spec };
  }

  #startWorker(): Consumer {
    const { environment, spec } = this.#arguments;
    const timeoutMs = this.#varies() ? Math.ceil(spec.ttlMs / 8) : null;
    const handler = async (job: Job): Promise<void> => {
      await this.#work(job).catch((reason: unknown) => this.#context.sim.fail(reason));
      if (this.#varies()) throw new Error('the handler failed');
      if (!this.#varies()) await this.#settle(job);
    };
    return new Worker(environment, { ...spec, handler, timeoutMs }).consumer;
  }

  #startStream(): Consumer {
    const { environment, spec } = this.#arguments;
    const stream = new JobStream(environment, spec);
    const fail = (reason: unknown): void => this.#context.sim.fail(reason);
    const consume = async (): Promise<void> => {
      for await (const job of stream) {
        this.#work(job)
          .then(() => this.#settle(job))
          .catch(fail);
      }
    };
    consume().catch(fail);
    return stream.consumer;
  }

  async #work(job: Job): Promise<void> {
    const { checker, ttlMs } = this.#context;
    const { host, prng } = this.#client;
    checker.onStarted(job);
    for (let steps = prng.integer(0, 2); steps > 0 && !this.#context.isDraining; steps -= 1) {
      if (prng.happens(PAUSE_PROBABILITY)) host.pause(prng.between(0, 3) * ttlMs);
      await sleep(host.clock, prng.between(0, ttlMs / 8));
      checker.checkExclusive(job);
    }
  }

  /** It ignores the job's signal, as a careless application would. */
  async #settle(job: Job): Promise<void> {
    const { sim, ttlMs } = this.#context;
    const { prng } = this.#client;
    const roll = prng.between(0, 1);
    try {
      if (roll < 0.05) await job.fail('the job is invalid');
      else if (roll < 0.1) await job.retry();
      else if (roll < 0.2) await job.retry({ delayMs: prng.pick([0, Math.ceil(ttlMs / 4)]) });
      else await this.#acknowledge(job, roll < 0.6);
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) sim.fail(reason);
      if (hasCode(reason, 'JOB_LOST')) sim.checker.coverage.jobLost += 1;
    }
  }

  async #acknowledge(job: Job, hasSteps: boolean): Promise<void> {
    const { checker } = this.#context;
    const then: readonly TxnOp[] = [
      { op: 'increment', key: COUNTER_KEY },
      { op: 'queue.publish', queue: RECEIPTS_QUEUE, values: [job.value] },
    ];
    if (hasSteps) checker.onStepsSent(job);
    await job.ack(hasSteps ? { then } : undefined);
    checker.onAcknowledged(job, hasSteps);
  }

  #varies(): boolean {
    return this.#client.prng.happens(VARIATION_PROBABILITY);
  }
}
