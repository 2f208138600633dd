import type { Job, Queue } from '../../../../lib/client/client.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { KeyedJobChecker } from '../../checkers/keyed-jobs.ts';
import { ignoreRequestError, type LibraryProcess } from '../../library/process.ts';
import type { QueueContext } from './context.ts';

const QUEUE = 'keyed';
const KEYS: readonly string[] = ['left', 'right'];
const WORKERS = 2;
const KEPT_DEAD_LETTERS = 2;
/** The attempts of the repeating jobs, and of the last value of each key. */
const MAX_ATTEMPTS = 2;
/** The longest life of a worker, in TTLs, unless the queue is being drained. */
const LIFE_TTLS = 6;

/**
 * A workload in which a producer keeps replacing the jobs of two keys and declares two repeating jobs,
 * while workers fail, close and crash.
 */
export class KeyedJobs {
  readonly #context: QueueContext;
  readonly #checker: KeyedJobChecker;
  /** By key, the time between the ticks of each repeating job. */
  readonly #periodsMs: Readonly<Record<string, number>>;
  #producer: Promise<void> = Promise.resolve();

  constructor(context: QueueContext) {
    this.#context = context;
    this.#checker = new KeyedJobChecker(context.sim);
    this.#periodsMs = { cron: 1000, every: context.ttlMs };
  }

  start(): void {
    const fail = (reason: unknown): void => this.#context.sim.fail(reason);
    this.#producer = this.#produce().catch(fail);
    for (let i = 0; i < WORKERS; i += 1) this.#superviseWorker().catch(fail);
  }

  /** Checks that the last value of each key runs, and that the repeating jobs still do. */
  async drain(): Promise<void> {
    await this.#producer;
    const [process, checker] = [this.#context.startProcess(), this.#checker];
    const queue = process.connect().queue(QUEUE);
    for (const key of KEYS) {
      const value = await process.insist(() => this.#replace(queue, key, MAX_ATTEMPTS));
      await process.waitUntil(() => checker.hasRun(value));
    }
    for (const key of Object.keys(this.#periodsMs)) {
      const runs = checker.countAcknowledged(key);
      await process.waitUntil(() => checker.countAcknowledged(key) > runs);
      await process.insist(() => queue.remove({ key }));
    }
    await process.insist(() => queue.idle());
    const { dead, delayed } = await process.insist(() => queue.info());
    invariant(delayed === 0, `${delayed} jobs are delayed after the repeating jobs were removed`);
    invariant(dead <= KEPT_DEAD_LETTERS, `a queue has kept ${dead} dead letters`);
    this.#context.sim.checker.coverage.keyedJobsDrained += 1;
  }

  async #produce(): Promise<void> {
    const context = this.#context;
    const process = context.startProcess();
    const { prng } = process;
    const queue = process.connect().queue(QUEUE);
    const keepDead = { count: KEPT_DEAD_LETTERS };
    await process.insist(() => queue.configure({ backoffMs: 0, keepDead }));
    await this.#declare(process, queue);
    while (!context.isDraining) {
      await process.sleep(1 / 3);
      const roll = prng.between(0, 1);
      const delayMs = prng.happens(0.2) ? prng.integer(1, context.ttlMs) : undefined;
      if (roll < 0.05) await this.#declare(process, queue);
      else if (roll < 0.2) await this.#retryDead(queue).catch(ignoreRequestError);
      else
        await this.#replace(queue, prng.pick(KEYS), prng.integer(1, 3), delayMs).catch(
          ignoreRequestError,
        );
    }
    // A call that timed out may still take effect, until a later write of its client has succeeded.
    await process.insist(() => queue.configure({ keepDead }));
  }

  /** An application declares its repeating jobs at every start, which must not shift their ticks. */
  async #declare(process: LibraryProcess, queue: Queue): Promise<void> {
    for (const [key, everyMs] of Object.entries(this.#periodsMs)) {
      const value = this.#checker.createValue(key, MAX_ATTEMPTS);
      const repeat = key === 'cron' ? { cron: '* * * * * *' } : { everyMs };
      const options = { key, repeat, replace: true, maxAttempts: MAX_ATTEMPTS };
      await process.insist(() => queue.publish(value, options));
    }
  }

  async #replace(
    queue: Queue,
    key: string,
    maxAttempts: number,
    delayMs?: number,
  ): Promise<string> {
    const value = this.#checker.createValue(key, maxAttempts);
    await queue.publish(value, { key, replace: true, maxAttempts, delayMs });
    this.#checker.onPublished(value);
    return value;
  }

  /** The dead letter of a repeating job is left alone, because its retry is a run between two ticks. */
  async #retryDead(queue: Queue): Promise<void> {
    for await (const { id, key = '' } of queue.deadLetters())
      if (KEYS.includes(key)) await queue.retryDead([id]);
  }

  async #superviseWorker(): Promise<never> {
    const context = this.#context;
    for (;;) {
      const process = context.startProcess();
      const { prng } = process;
      const options = { concurrency: prng.integer(1, 3), prefetch: prng.pick([0, 2]) };
      const worker = process
        .connect()
        .queue(QUEUE)
        .work((job) => this.#run(process, job), { ...options, ttlMs: context.ttlMs });
      do await process.sleep(LIFE_TTLS);
      while (context.isDraining);
      if (prng.happens(0.5)) await worker.close({ waitMs: context.ttlMs / 8 });
      process.kill();
    }
  }

  async #run(process: LibraryProcess, job: Job): Promise<void> {
    const { sim, isDraining } = this.#context;
    sim.observe(() => this.#checker.onStarted(job, process.host, this.#periodsMs[job.key ?? '']));
    await process.sleep(1 / 2);
    this.#checker.onFinished(job);
    if (!isDraining && process.prng.happens(0.3)) throw new Error('the handler failed');
    await job.ack();
    this.#checker.onAcknowledged(job);
  }
}
