import { type Job, type Queue, RaftmqError, type TxnOp } from '../../../../lib/client/client.ts';
import { hasCode } from '../../../../lib/client/common/error-policy.ts';
import type { ReplyFields } from '../../../../lib/sim/history/operation.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import type { TakenJob } from '../../history/queue-request.ts';
import type { LibraryProcess } from '../../library/process.ts';
import { COUNTER_KEY, QUEUE, type QueueContext, RECEIPTS_QUEUE } from './context.ts';

/** A worker or a stream of jobs. */
type Consumer = { close(options: { readonly waitMs?: number }): Promise<void> | void };

const STALE_ACK_PROBABILITY = 0.1;
/** The probability of a job that takes several TTLs, and so depends on the renewals of its lease. */
const LONG_JOB_PROBABILITY = 0.05;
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
  readonly #process: LibraryProcess;
  /** The lease under which each job was last delivered. */
  readonly #leases = new Map<number, number>();
  #isClosing = false;

  constructor(context: QueueContext, process: LibraryProcess) {
    this.#context = context;
    this.#process = process;
    process.onReply = (request, reply, sentAt) => this.#onReply(request, reply, sentAt);
  }

  /** Resolves when the process has ended. While the queue is being drained, it keeps running. */
  async run(): Promise<void> {
    const process = this.#process;
    const client = process.connect();
    const queue = client.queue(QUEUE);
    // A cluster version without queues rejects this, and would end a stream of jobs.
    await process.insist(() => queue.configure(this.#context.options));
    const consumer = process.prng.happens(0.5)
      ? this.#startWorker(queue)
      : this.#startStream(queue);
    do await process.sleep(LIFE_TTLS);
    while (this.#context.isDraining);
    this.#isClosing = true;
    const roll = process.prng.between(0, 1);
    if (roll < 0.2) await client.close();
    else if (roll < 0.6) {
      await consumer.close(roll < 0.3 ? { waitMs: this.#context.ttlMs / 8 } : {});
      await process.sleep(1 / 2);
    }
    process.kill();
  }

  get #options(): { readonly concurrency: number; readonly ttlMs: number } {
    return { concurrency: this.#process.prng.integer(1, 4), ttlMs: this.#context.ttlMs };
  }

  #startWorker(queue: Queue): Consumer {
    const { sim, ttlMs } = this.#context;
    const timeoutMs = this.#varies() ? Math.ceil(ttlMs / 8) : undefined;
    const prefetch = this.#process.prng.pick([0, 0, 3]);
    const handler = async (job: Job): Promise<void> => {
      await this.#work(job).catch((reason: unknown) => sim.fail(reason));
      if (this.#varies()) throw new Error('the handler failed');
      if (!this.#varies()) await this.#settle(job);
    };
    const worker = queue.work(handler, { ...this.#options, timeoutMs, prefetch });
    worker.signal.addEventListener('abort', () => {
      sim.observe(() => this.#checkStopped(worker.signal.reason));
    });
    return worker;
  }

  #startStream(queue: Queue): Consumer {
    const stream = queue.jobs(this.#options);
    const fail = (reason: unknown): void => this.#context.sim.fail(reason);
    const consume = async (): Promise<void> => {
      for await (const job of stream) {
        this.#work(job)
          .then(() => this.#settle(job))
          .catch(fail);
      }
      this.#checkStopped('its stream ended');
    };
    consume().catch(fail);
    return stream;
  }

  #checkStopped(reason: unknown): void {
    invariant(this.#isClosing, `a worker stopped by itself: ${reason}`);
  }

  #onReply({ op, lease }: KvRequest, { claim, jobs }: ReplyFields, sentAt: number): void {
    if (op !== 'queue.take' || claim === null) return;
    const { sim, checker } = this.#context;
    const { prng } = this.#process;
    const ids = (jobs as readonly TakenJob[]).map(({ id }) => id);
    checker.onTake(jobs as readonly TakenJob[], sentAt);
    for (const id of ids) this.#leases.set(id, Math.max(this.#leases.get(id) ?? 0, Number(lease)));
    if (ids.length === 0 || !prng.happens(STALE_ACK_PROBABILITY)) return;
    // An acknowledgement with an earlier claim, as the last holder might send, must have no effect.
    const request = { op: 'queue.ack', queue: QUEUE, claim: Number(claim) - 1, ids };
    const { size, clients } = sim.plan;
    sim.clients.sendOnce(prng.integer(1, size), request, clients.timeoutMs, () => {});
  }

  async #work(job: Job): Promise<void> {
    const { sim, checker, ttlMs } = this.#context;
    const { host, prng } = this.#process;
    checker.onStarted(job);
    const proof = { lease: this.#leases.get(job.id) as number };
    const withdraw = sim.beliefs.add({ host, what: `job ${job.id}`, holder: job, proof });
    const count = prng.integer(0, prng.happens(LONG_JOB_PROBABILITY) ? 32 : 2);
    for (let steps = count; steps > 0 && !this.#context.isDraining; steps -= 1) {
      if (prng.happens(PAUSE_PROBABILITY)) host.pause(prng.between(0, 3) * ttlMs);
      await this.#process.sleep(1 / 8);
      checker.checkExclusive(job);
    }
    withdraw();
  }

  /** It ignores the job's signal, as a careless application would. */
  async #settle(job: Job): Promise<void> {
    const { sim, ttlMs } = this.#context;
    const { prng } = this.#process;
    const roll = prng.between(0, 1);
    try {
      if (roll < 0.05) await job.fail('the job is invalid');
      else if (roll < 0.1) await job.retry();
      else if (roll < 0.2) await job.retry({ delayMs: prng.pick([0, Math.ceil(ttlMs / 4)]) });
      else if (roll < 0.25) await job.snooze(ttlMs / 4);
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
    return this.#process.prng.happens(VARIATION_PROBABILITY);
  }
}
