import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import * as BullMq from 'bullmq';
import type { Redis } from 'ioredis';
import type { Client, JobState, PublishOptions, Queue } from '../../../lib/client/client.ts';
import { collect } from '../../integration/queues/queue-fixture.ts';
import { eventually } from '../../support/wait.ts';
import type { Recipes } from '../manual/compile-recipes.ts';
import { FAILURE, type Run, type WorkerSpec } from './messages.ts';
import type { WorkerHost } from './worker-host.ts';

export type Condition = 'undisturbed' | 'throw' | 'kill' | 'shutdown';

export type Environment = {
  readonly condition: Condition;
  readonly host: WorkerHost;
  readonly connection: Redis;
  readonly client: Client;
  readonly recipes: Recipes;
};

const BULLMQ_TYPES: Record<JobState, BullMq.JobType[]> = {
  ready: ['waiting', 'prioritized'],
  running: ['active'],
  delayed: ['delayed'],
  dead: ['failed'],
  completed: ['completed'],
};
const STATES: JobState[] = ['ready', 'running', 'delayed', 'dead'];
/** A hundred trials wait at once, so they poll the servers slowly. */
const POLL_MS = 400;

/**
 * One scenario on one system under one condition. Where a method takes two alternatives, BullMQ's is
 * the first. A run lasts until the script ends it, so one that the script does not expect fails the trial.
 */
export class Trial {
  readonly condition: Condition;
  /** Whether `disturb` ends the worker instead of letting the handler finish. */
  readonly isInterrupted: boolean;
  /** The messages that the workers have passed to their error listeners. */
  readonly errors: string[] = [];
  workerState: 'working' | 'closing' | 'closed' = 'closed';
  /** The script must disturb a run and check the jobs, and may differ only as its row says. */
  readonly used = { disturb: false, expectJobs: false, differ: false };
  readonly #environment: Environment;
  readonly #spec: WorkerSpec;
  readonly #bullmq: BullMq.Queue | null;
  readonly #unseen: Run[] = [];
  #running: Run[] = [];

  constructor(environment: Environment, spec: WorkerSpec) {
    const { condition, connection, host } = environment;
    this.condition = condition;
    this.isInterrupted = condition === 'kill' || condition === 'shutdown';
    this.#environment = environment;
    this.#spec = spec;
    this.#bullmq = spec.system === 'bullmq' ? new BullMq.Queue(spec.queue, { connection }) : null;
    host.join(spec.queue, (report) => {
      if (report.kind === 'run') this.#unseen.push(report.run);
      else if (report.kind === 'error') this.errors.push(report.message);
      else this.workerState = report.kind;
    });
  }

  get client(): Client {
    return this.#environment.client;
  }

  get queue(): Queue {
    return this.client.queue(this.#spec.queue);
  }

  get recipes(): Recipes {
    return this.#environment.recipes;
  }

  /** Makes a call of BullMQ or its translation. */
  async call<A, B>(
    bullmq: (queue: BullMq.Queue) => A | Promise<A>,
    raftmq: (queue: Queue, client: Client) => B | Promise<B>,
  ): Promise<A | B> {
    return this.#bullmq ? bullmq(this.#bullmq) : raftmq(this.queue, this.client);
  }

  /** Selects what to expect where the row states a difference. */
  differ<A, B>(bullmq: A, raftmq: B): A | B {
    this.used.differ = true;
    return this.#bullmq ? bullmq : raftmq;
  }

  /** Configures raftmq's queue, where BullMQ has an option for each job. */
  async configure(settings: Parameters<Queue['configure']>[0]): Promise<void> {
    if (!this.#bullmq) await this.queue.configure(settings);
  }

  async add(
    value: unknown,
    bullmq: BullMq.JobsOptions = {},
    raftmq: PublishOptions = {},
  ): Promise<string> {
    const { id } = await this.call(
      (q) => q.add('job', value, bullmq),
      (q) => q.publish(value, raftmq),
    );
    return String(id);
  }

  startWorker(): void {
    if (this.workerState !== 'closed') return;
    this.workerState = 'working';
    this.#environment.host.send(this.#spec, { kind: 'work' });
  }

  /** Resolves when the worker has begun to close, and lets its runs continue. */
  async closeWorker(): Promise<void> {
    this.#environment.host.send(this.#spec, { kind: 'close' });
    await eventually(() => this.workerState !== 'working');
  }

  /** Closes the worker without waiting for its runs. */
  async abortWorker(): Promise<void> {
    this.#environment.host.send(this.#spec, { kind: 'abort' });
    await eventually(() => this.workerState === 'closed');
    this.#running = [];
  }

  get hasNewRun(): boolean {
    return this.#unseen.length > 0;
  }

  /** Starts a worker if there is none, and expects its next run to have this value. */
  async start(value: unknown): Promise<Run> {
    this.startWorker();
    const run = await eventually(() => this.#unseen.shift() ?? false, `${value} did not run`);
    assert.deepEqual(run.value, value);
    this.#running.push(run);
    return run;
  }

  /** Ends all runs that `start` has returned. */
  end(result = 'done'): void {
    for (const _ of this.#running.splice(0))
      this.#environment.host.send(this.#spec, { kind: 'end', result });
  }

  async run(value: unknown, result?: string): Promise<Run> {
    const run = await this.start(value);
    this.end(result);
    return run;
  }

  /** Ends the runs as the condition says. After an interruption, it waits for the jobs to return. */
  async disturb(): Promise<void> {
    assert.notEqual(this.#running.length, 0, 'the script must start a run before it disturbs one');
    this.used.disturb = true;
    if (!this.isInterrupted) return this.end(this.condition === 'throw' ? FAILURE : 'done');
    await (this.condition === 'kill' ? this.#environment.host.requestKill() : this.abortWorker());
    this.workerState = 'closed';
    this.#running = [];
    const { connection } = this.#environment;
    const options = { connection, autorun: false, stalledInterval: POLL_MS };
    const checker = this.#bullmq && new BullMq.Worker(this.#spec.queue, null, options);
    try {
      await checker?.waitUntilReady();
      await checker?.startStalledCheckTimer();
      await poll(async () => assert.deepEqual(await this.count(['running']), [0]));
    } finally {
      await checker?.close();
    }
  }

  /** Disturbs the runs, and expects them to be repeated next if they were interrupted. */
  async disturbAndRecover(): Promise<void> {
    const runs = [...this.#running];
    await this.disturb();
    if (this.isInterrupted) for (const { value } of runs) await this.start(value);
    this.end();
  }

  async runDisturbed(value: unknown): Promise<Run> {
    const run = await this.start(value);
    await this.disturbAndRecover();
    return run;
  }

  /** Returns the dead letters that disturbed jobs with one attempt leave. */
  ifThrown(...values: unknown[]): unknown[] {
    return this.condition === 'throw' ? values : [];
  }

  /** Waits until the queue has jobs with exactly these values in `states`. */
  async expectJobs(jobs: Partial<Record<JobState, unknown[]>>, states = STATES): Promise<void> {
    this.used.expectJobs = true;
    await poll(async () => {
      for (const state of states) {
        const values = await this.call(
          async (q) => (await q.getJobs(BULLMQ_TYPES[state])).map((job) => job.data),
          async (q) => (await collect(q.list({ state }))).map((job) => job.value),
        );
        assert.deepEqual({ [state]: values.sort() }, { [state]: jobs[state]?.toSorted() ?? [] });
      }
      // The lists can miss a job that changes its state, but the counts are read atomically.
      assert.deepEqual(
        await this.count(states),
        states.map((state) => jobs[state]?.length ?? 0),
      );
    });
    assert.deepEqual(this.#unseen, []);
  }

  count(states = STATES): Promise<number[]> {
    return this.call(
      async (q) => {
        const counts = await q.getJobCounts();
        return states.map((state) =>
          BULLMQ_TYPES[state].reduce((sum, type) => sum + Number(counts[type]), 0),
        );
      },
      (q) => q.info().then((info) => states.map((state) => info[state])),
    );
  }

  async close(): Promise<void> {
    this.#environment.host.leave(this.#spec.queue);
    await this.#bullmq?.close();
  }
}

function poll(check: () => Promise<void>): Promise<void> {
  const attempt = () => check().catch((error) => sleep(POLL_MS).then(() => Promise.reject(error)));
  return eventually(attempt, 'the jobs did not reach the expected states');
}
