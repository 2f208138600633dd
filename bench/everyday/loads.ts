import { setTimeout as sleep } from 'node:timers/promises';
import type { Driver, JobOptions, JobQueue, JobValue, Locker } from './driver.ts';
import { retry } from './retry.ts';
import { createOrders, createRandom, createText, times } from './values.ts';

/** The number of queues over which the rows `jobs` and `steady` spread their jobs. */
export const QUEUES = 30;
export const BACKLOG_JOB_BYTES = 500;
/** `fillBacklog` and `passJobs` work in whole batches. */
export const BACKLOG_BATCH_JOBS = 500;
export const PASS_BATCH_MB = 4;

const WORKER_CONCURRENCY = 5;
const HANDLER_MS = 10;
const PENDING_PUBLISHES_MAX = 100;

export type Puts = {
  readonly count: number;
  readonly bytes: number;
  readonly outstanding: number;
  /** If set, each put chooses one of this many keys. Otherwise the keys are new and ascending. */
  readonly randomKeys?: number;
};

/** The loads that an application runs on request. Each resolves when its work is done. */
export class Loads {
  readonly #driver: Driver;
  readonly #random = createRandom();
  readonly #queues: JobQueue[] = [];
  readonly #lockers: Locker[] = [];
  #orders: readonly object[] | null = null;
  #publishedJobs = 0;
  #onJobDone = (): void => {};

  constructor(driver: Driver) {
    this.#driver = driver;
  }

  async waitUntilWritable(): Promise<void> {
    await retry(() => this.#driver.put('ready', 'yes'));
  }

  async restart(): Promise<void> {
    await this.#driver.restart?.();
  }

  /** Opens `count` queues, and starts a worker on each, with a pause after each start. */
  async startWorkers(count: number, pauseMs: number): Promise<void> {
    this.#queues.push(...(await Promise.all(times(count, (i) => this.#openQueue(`q${i}`)))));
    for (const queue of this.#queues) {
      queue.work((value, attempt) => this.#handle(value, attempt), WORKER_CONCURRENCY);
      if (pauseMs > 0) await sleep(pauseMs);
    }
  }

  /** Publishes jobs at random times, at a mean `rate` per second. The first queues get the most. */
  async runJobs(count: number, rate: number): Promise<void> {
    this.#orders ??= createOrders(this.#random);
    const done = this.#waitForJobs(count);
    const pending: Promise<unknown>[] = [];
    let dueAt = performance.now();
    for (let i = 0; i < count; i += 1) {
      // A generator that has fallen behind does not catch up, since a burst is cheaper than the load.
      dueAt =
        Math.max(dueAt, performance.now() - 10) - (Math.log(1 - this.#random()) * 1000) / rate;
      const waitMs = dueAt - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      if (pending.length >= PENDING_PUBLISHES_MAX) await pending.shift();
      pending.push(this.#publishOrder(this.#orders));
    }
    await Promise.all([done, ...pending]);
  }

  /** Publishes small jobs to a queue that has no worker. */
  async fillBacklog(count: number): Promise<void> {
    const queue = await this.#openQueue('backlog');
    const values = this.#createTextJobs(BACKLOG_BATCH_JOBS, BACKLOG_JOB_BYTES - 10);
    await runInLanes(count / values.length, 4, () => queue.publishAll(values));
  }

  /** Publishes jobs of 20 kB to a queue whose worker finishes them at once. */
  async passJobs(megabytes: number): Promise<void> {
    const queue = await this.#openQueue('flow');
    const megabyte = this.#createTextJobs(50, 20_000);
    const worker = queue.work(() => this.#onJobDone(), megabyte.length);
    for (let passed = 0; passed < megabytes; passed += PASS_BATCH_MB) {
      const done = this.#waitForJobs(PASS_BATCH_MB * megabyte.length);
      await Promise.all([done, ...times(PASS_BATCH_MB, () => queue.publishAll(megabyte))]);
    }
    await worker.close();
  }

  async runPuts({ count, bytes, outstanding, randomKeys }: Puts): Promise<void> {
    const value = createText(this.#random, bytes);
    await runInLanes(count, outstanding, (i) => {
      const index = randomKeys === undefined ? i : Math.floor(this.#random() * randomKeys);
      return this.#driver.put(`key/${10_000_000 + index}`, value);
    });
  }

  /** Acquires and releases locks `count` times in all. Every client contends for each of `names` locks. */
  async runLocks(count: number, clients: number, names: number): Promise<void> {
    if (!this.#driver.openLocker) throw new Error('this driver has no locks');
    while (this.#lockers.length < clients) this.#lockers.push(await this.#driver.openLocker());
    await runInLanes(count, clients * names, (_, lane) =>
      (this.#lockers[lane % clients] as Locker)(`report-${Math.floor(lane / clients)}`),
    );
  }

  #openQueue(name: string): Promise<JobQueue> {
    if (!this.#driver.openQueue) throw new Error('this driver has no queues');
    return this.#driver.openQueue(name);
  }

  /** Half of the jobs have a key, a tenth have a delay, and a twentieth fail once. */
  #publishOrder(orders: readonly object[]): Promise<unknown> {
    const serial = this.#publishedJobs++;
    const value = { fails: serial % 20 === 7, order: orders[serial % orders.length] as object };
    const queue = this.#queues[Math.floor(this.#random() ** 2 * this.#queues.length)] as JobQueue;
    const options: JobOptions = {
      ...(serial % 2 === 1 && { key: `order-${serial}` }),
      ...(serial % 10 === 4 && { delayMs: 100 + Math.floor(this.#random() * 200) }),
    };
    return queue.publish(value, options);
  }

  async #handle({ fails }: JobValue, attempt: number): Promise<void> {
    await sleep(HANDLER_MS);
    if (fails && attempt === 1) throw new Error('this job fails once on purpose');
    this.#onJobDone();
  }

  #waitForJobs(count: number): Promise<void> {
    let remaining = count;
    return new Promise((resolve) => {
      this.#onJobDone = () => {
        if (--remaining === 0) resolve();
      };
    });
  }

  #createTextJobs(count: number, length: number): readonly JobValue[] {
    return times(count, () => ({ text: createText(this.#random, length) }));
  }
}

/** Calls `step` `count` times, with `lanes` calls outstanding. */
async function runInLanes(
  count: number,
  lanes: number,
  step: (index: number, lane: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const runLane = async (lane: number): Promise<void> => {
    while (next < count) await step(next++, lane);
  };
  await Promise.all(times(lanes, runLane));
}
