/** Workers of the older build's library and of this one, which must keep running through an upgrade. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { type Client, connect, type Job } from '../../../../lib/client/client.ts';
import { eventually, until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Report } from '../report.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

const INTERVAL_MS = 50;
/** Each step of the upgrade waits for this many jobs of each worker. */
const JOBS_PER_STEP = 10;
/** A job is retried once if its number is a multiple of this. */
const FAILING = 5;
const REPEATING_JOB = -1;

/** A worker with a queue of its own, whose numbered jobs come from the other library. */
class Pipeline {
  readonly name: string;
  readonly finished = new Set<number>();
  #repetitions = 0;
  #published = 0;
  #isStopping = false;
  readonly #producing: Promise<void>;

  constructor(report: Report, name: string, producer: Client, consumer: Client) {
    this.name = name;
    const options = { concurrency: 2 };
    const { signal } = consumer.queue<number>(name).work((job) => this.#run(job), options);
    signal.addEventListener('abort', () => report.fail(name, `it stopped: ${signal.reason}`));
    this.#producing = report.attempt(name, () => this.#produce(producer));
  }

  /** Checks that each job was acknowledged once, and that the worker can run a repeating job. */
  async finish(client: Client): Promise<void> {
    this.#isStopping = true;
    await this.#producing;
    const queue = client.queue<number>(this.name);
    const { published, acknowledged, dead } = await until(
      `the queue ${this.name} to drain`,
      () => queue.info(),
      ({ ready, running, delayed }) => ready + running + delayed === 0,
    );
    const count = this.#published;
    assert.deepEqual(
      { published, acknowledged, finished: this.finished.size, dead },
      { published: count, acknowledged: count, finished: count, dead: 0 },
    );
    const options = { key: 'repeating', repeat: { everyMs: INTERVAL_MS } };
    await retryUntilDone(() => queue.publish(REPEATING_JOB, options));
    await eventually(() => this.#repetitions >= 3, `${this.name} did not repeat a job`);
  }

  async #run({ value, attempt, retry }: Job<number>): Promise<void> {
    if (value === REPEATING_JOB) this.#repetitions += 1;
    else if (value % FAILING === 0 && attempt === 1) await retry();
    else this.finished.add(value);
  }

  async #produce(client: Client): Promise<void> {
    const queue = client.queue<number>(this.name);
    while (!this.#isStopping) {
      const number = this.#published;
      // `retryUntilDone` would not recognize the errors of the older library.
      await eventually(() => queue.publish(number, { once: `${number}` }));
      this.#published += 1;
      await sleep(INTERVAL_MS);
    }
  }
}

export class UpgradedWorkers {
  readonly #pipelines: readonly Pipeline[];

  private constructor(pipelines: readonly Pipeline[]) {
    this.#pipelines = pipelines;
  }

  /** @param binary The `raftmq` command of the older build. */
  static async start(
    report: Report,
    cluster: SupervisedCluster,
    binary: string,
  ): Promise<UpgradedWorkers> {
    const library = await import(new URL('../client/client.js', pathToFileURL(binary)).href);
    const options = { endpoints: cluster.nodes.addresses.map(({ client }) => client) };
    const [older, newer]: [Client, Client] = [library.connect(options), connect(options)];
    await until('a cluster version with queues', () => newer.queues(), Boolean);
    return new UpgradedWorkers([
      new Pipeline(report, 'old_worker', newer, older),
      new Pipeline(report, 'new_worker', older, newer),
    ]);
  }

  /** Waits until each worker has finished further jobs, and returns their totals. */
  async waitForJobs(): Promise<Readonly<Record<string, number>>> {
    const wait = async ({ name, finished }: Pipeline): Promise<[string, number]> => {
      const expected = finished.size + JOBS_PER_STEP;
      await eventually(() => finished.size >= expected, `${name} did not finish further jobs`);
      return [name, finished.size];
    };
    return Object.fromEntries(await Promise.all(this.#pipelines.map(wait)));
  }

  async finish(client: Client): Promise<void> {
    await Promise.all(this.#pipelines.map((pipeline) => pipeline.finish(client)));
  }
}
