import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, QueueInfo } from '../../../lib/client/client.ts';
import { ChannelChecker, type ChannelValue } from '../../sim/checkers/channels.ts';
import { eventually, until } from '../../support/wait.ts';
import { createValue, JobTracker, type JobValue } from '../soak/checks/jobs.ts';
import { LockHolders } from '../soak/checks/lock-holders.ts';
import { Sequence } from '../soak/checks/sequence.ts';
import { isOutage } from '../soak/load.ts';
import { type ProcessCluster, retryUntilDone } from '../support/cluster.ts';

/** The TTL is shorter than an outage, so that holders lose locks and jobs. */
const TTL_MS = 2000;
const PAUSE_MS = 100;
/** The checkers judge the results of failed jobs and lost leases. */
const WORK_OPTIONS = { concurrency: 4, ttlMs: TTL_MS, onError: (): void => {} } as const;

/** A light load of writes, a watch, locks, jobs and messages, which is checked from the user's side. */
export class CheckedLoad {
  readonly counts = { changes: 0, locks: 0, jobs: 0, singleAttempts: 0, messages: 0 };
  readonly #problems: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #clients: readonly [Client, Client];
  readonly #loops: Promise<void>[] = [];
  readonly #audits: (() => Promise<unknown>)[] = [];
  #isStopped = false;

  private constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.#clients = [cluster.client(), cluster.client()];
  }

  static async start(cluster: ProcessCluster): Promise<CheckedLoad> {
    const load = new CheckedLoad(cluster);
    await load.#startSingleAttempts();
    load.#startJobs();
    load.#startLocks();
    load.#startWrites();
    await load.#startChannel();
    return load;
  }

  /** Waits until each of `counts` has grown by `steps`. */
  async waitForProgress(steps: number): Promise<void> {
    const before = Object.values(this.counts);
    await until(
      `progress after ${JSON.stringify(this.counts)}`,
      async () => ({ counts: this.counts, problems: this.#problems }),
      ({ counts }) => Object.values(counts).every((count, i) => count >= (before[i] ?? 0) + steps),
    );
  }

  /** Stops the load, audits the cluster, which must be healthy again, and returns all violations. */
  async finish(): Promise<readonly string[]> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    for (const audit of this.#audits) await audit().catch(this.#report);
    return [...this.#problems];
  }

  readonly #report = (problem: unknown): void => {
    if (problem !== null) this.#problems.push(`${problem}`);
  };

  /** Any error other than an outage ends the loop, as when a failed test closes its clients. */
  #repeat(step: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!this.#isStopped) {
        await step().catch((error) => isOutage(error) || Promise.reject(error));
        await sleep(PAUSE_MS);
      }
    };
    this.#loops.push(loop().catch(this.#report));
  }

  #consume<Item>(items: AsyncIterable<Item>, onItem: (item: Item) => void): void {
    const consume = async (): Promise<string> => {
      for await (const item of items) onItem(item);
      return 'a watch or a subscription ended';
    };
    consume().then(this.#report, this.#report);
  }

  #drain(queue: string): Promise<QueueInfo> {
    return until(
      `the queue ${queue} to drain`,
      () => this.#clients[0].queue(queue).info(),
      ({ ready, running, delayed }) => ready + running + delayed === 0,
    );
  }

  #startWrites(): void {
    const [writer, watcher] = this.#clients;
    const [writes, revs] = [this.#cluster.load(2, writer, PAUSE_MS), new Sequence(0)];
    this.#consume(watcher.watch({ prefix: '', since: 0 }), ({ rev }) => {
      this.counts.changes += 1;
      this.#report(revs.next(rev));
    });
    this.#audits.push(async () => {
      await writes.close();
      this.#problems.push(...(await this.#cluster.verifyWrites(writes)));
      await eventually(() => revs.last >= writes.rev, 'the watch did not catch up');
    });
  }

  #startLocks(): void {
    const holders = new LockHolders();
    for (const client of this.#clients) {
      this.#repeat(async () => {
        const lock = await client.lock('checked', { ttlMs: TTL_MS, timeoutMs: 10_000 });
        this.counts.locks += 1;
        this.#report(holders.acquire(lock));
        await sleep(PAUSE_MS);
        await lock.release();
      });
    }
  }

  #startJobs(): void {
    const tracker = new JobTracker(this.#report);
    for (const client of this.#clients) {
      client.queue<JobValue>('jobs').work(async (delivery) => {
        const job = tracker.start(delivery);
        this.counts.jobs += 1;
        await sleep(PAUSE_MS);
        if (job) tracker.stop(job, delivery, true);
      }, WORK_OPTIONS);
    }
    this.#repeat(async () => {
      const job = tracker.create({ bytes: 5000 });
      try {
        tracker.confirm(job, (await this.#clients[0].queue('jobs').publish(createValue(job))).id);
      } catch (error) {
        if (!isOutage(error)) throw error;
        tracker.abandon(job, error.outcome);
      }
    });
    this.#audits.push(async () => {
      tracker.checkDrained(await this.#drain('jobs'), { published: 0, results: 0 });
    });
  }

  async #startSingleAttempts(): Promise<void> {
    const queue = this.#clients[0].queue<number>('single');
    await retryUntilDone(() => queue.configure({ maxAttempts: 1 }));
    const started = new Set<number>();
    for (const client of this.#clients) {
      client.queue<number>(queue.name).work(async ({ value }) => {
        if (started.has(value)) this.#report(`job ${value} has one attempt, but ran twice`);
        this.counts.singleAttempts = started.add(value).size;
        await sleep(3 * PAUSE_MS);
        if (value % 5 === 0) throw new Error('every fifth job fails');
      }, WORK_OPTIONS);
    }
    let published = 0;
    this.#repeat(() => queue.publish(++published));
    this.#audits.push(() => this.#drain(queue.name));
  }

  async #startChannel(): Promise<void> {
    const [sender, receiver] = this.#clients;
    const checker = new ChannelChecker(this.#report);
    const subscriber = checker.addSubscriber('first', 'news');
    const onGap = (): void => subscriber.onGap(true);
    const subscription = receiver.channel<ChannelValue>('news').subscribe({ onGap });
    await subscription.ready;
    subscriber.onReady();
    this.#consume(subscription, (value) => {
      this.counts.messages += 1;
      subscriber.onMessage(value);
    });
    const source = { channel: 'news', sender: 'first', padding: '' };
    this.#repeat(() => checker.send(source, (value) => sender.channel('news').send(value)));
    this.#audits.push(() => eventually(() => assert.ifError(checker.findUnreported())));
  }
}
