import type { Job, Queue, QueueInfo } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { GroupedJobChecker, type GroupedValue, type Notice } from '../../checkers/grouped-jobs.ts';
import type { LibraryContext } from '../../library/context.ts';
import { ignoreRequestError, LibraryProcess } from '../../library/process.ts';
import type { QueueContext } from './context.ts';

const HOST_ID_BASE = 30_000;
const QUEUE = 'grouped';
const NOTICES_QUEUE = 'notices';
const GROUPS: readonly string[] = ['red', 'red', 'green', 'blue'];
const WORKERS = 2;
/** This holds one notice at a time, so that others have to wait. */
const NOTICES_BYTES = 250;
/** The longest life of a worker, in TTLs, unless the queue is being drained. */
const LIFE_TTLS = 6;

/**
 * A workload in which jobs with groups fail, snooze and die, while their workers close and crash. The queue
 * keeps no dead letters, so its notices are their only trace.
 */
export class GroupedJobs {
  readonly #context: QueueContext;
  readonly #sim: LibraryContext;
  readonly #ttlMs: Millis;
  readonly #limit: number | null;
  readonly #checker: GroupedJobChecker;
  readonly #processes: LibraryProcess[] = [];
  #producer: Promise<void> = Promise.resolve();

  constructor(context: QueueContext) {
    this.#context = context;
    this.#sim = context.sim;
    this.#ttlMs = context.ttlMs;
    this.#limit = derivePrng(context.sim.plan.seed, 'group limit').pick([null, null, 1, 2]);
    this.#checker = new GroupedJobChecker(context.sim, this.#limit);
  }

  start(): void {
    this.#producer = this.#produce().catch((reason: unknown) => this.#sim.fail(reason));
  }

  /** Checks that no group is stuck, and that each death has one notice, even if it found the other queue full. */
  async drain(): Promise<void> {
    await this.#producer;
    const process = this.#startProcess();
    const client = process.connect();
    const [queue, notices] = [client.queue(QUEUE), client.queue(NOTICES_QUEUE)];
    const waitFor = async (it: Queue, isDone: (info: QueueInfo) => boolean): Promise<QueueInfo> => {
      for (;;) {
        const info = await process.insist(() => it.info());
        if (isDone(info)) return info;
        // Outages can have killed a notice, which would then fill its queue.
        await process.insist(() => notices.retryDead());
        await process.sleep(1 / 4);
      }
    };
    await process.insist(() => notices.configure({ maxBytes: 1 }));
    const publishFatal = (group: string, i: number) =>
      process.insist(() => queue.publish({ group, isFatal: true }, { group, once: `last ${i}` }));
    await Promise.all(GROUPS.map(publishFatal));
    const { dead } = await waitFor(queue, isIdle);
    invariant(dead >= GROUPS.length, `only ${dead} dead letters wait for room for their notices`);
    await process.insist(() => notices.configure({ maxBytes: 1 << 20 }));
    const info = await waitFor(queue, (it) => isIdle(it) && it.dead === 0);
    await waitFor(notices, (it) => isIdle(it) && it.dead === 0);
    this.#checker.checkDrained(info);
    this.#sim.checker.coverage.groupsDrained += 1;
  }

  stop(): void {
    for (const process of this.#processes) process.kill();
  }

  #startProcess(): LibraryProcess {
    const id = HOST_ID_BASE + this.#processes.length;
    const process = new LibraryProcess(this.#sim, id, this.#ttlMs);
    this.#processes.push(process);
    return process;
  }

  async #produce(): Promise<void> {
    const process = this.#startProcess();
    const [{ prng }, client] = [process, process.connect()];
    const [queue, notices] = [client.queue(QUEUE), client.queue<Notice>(NOTICES_QUEUE)];
    const settings = { maxAttempts: 2, backoffMs: 0, keepDead: { count: 0 } };
    const features = { maxRunningPerGroup: this.#limit, deadLetterQueue: NOTICES_QUEUE };
    await process.insist(() => queue.configure({ ...settings, ...features }));
    await process.insist(() => notices.configure({ maxBytes: NOTICES_BYTES, backoffMs: 0 }));
    const onNotice = (job: Job<Notice>) => this.#sim.observe(() => this.#checker.onNotice(job));
    notices.work(onNotice, { ttlMs: this.#ttlMs });
    for (let i = 0; i < WORKERS; i += 1)
      this.#superviseWorker().catch((reason: unknown) => this.#sim.fail(reason));
    for (let round = 0; !this.#context.isDraining; round += 1) {
      // The library sends these calls as one publish, unless their priorities differ.
      const calls = Array.from({ length: prng.integer(1, 4) }, (_, i) => {
        const [group, priority] = [prng.pick(GROUPS), prng.pick([0, 0, 0, 5])];
        const options = { group, priority, key: prng.pick([undefined, `${round}.${i}`]) };
        const value = { group, isFatal: prng.happens(0.2) };
        return queue.publish(value, options).catch(ignoreRequestError);
      });
      this.#checker.onPublished((await Promise.all(calls)).flatMap((it) => it?.id ?? []));
      await process.sleep(2);
    }
  }

  async #superviseWorker(): Promise<never> {
    for (;;) {
      const process = this.#startProcess();
      const { prng } = process;
      const options = { concurrency: prng.integer(1, 3), prefetch: prng.pick([0, 2]) };
      const worker = process
        .connect()
        .queue<GroupedValue>(QUEUE)
        .work((job) => this.#run(process, job), { ...options, ttlMs: this.#ttlMs });
      do await process.sleep(LIFE_TTLS);
      while (this.#context.isDraining);
      if (prng.happens(0.5)) await worker.close({ waitMs: this.#ttlMs / 8 });
      process.kill();
    }
  }

  async #run(process: LibraryProcess, job: Job<GroupedValue>): Promise<void> {
    const { isDraining } = this.#context;
    this.#sim.observe(() => this.#checker.onStarted(job, process.host));
    if (!isDraining) await process.sleep(1 / 3);
    this.#checker.onFinished(job);
    if (job.value.isFatal) return await job.fail('the job is invalid');
    if (!isDraining && process.prng.happens(0.1)) return await job.snooze(this.#ttlMs / 4);
    if (!isDraining && process.prng.happens(0.2)) throw new Error('the handler failed');
    await job.ack();
    this.#checker.onAcknowledged(job);
  }
}

function isIdle({ ready, running, delayed }: QueueInfo): boolean {
  return ready + running + delayed === 0;
}
