/** Backlogs whose data is beyond a limit (docs/queues.md#when-space-runs-out). */

import type { Client, Job, Worker } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import type { SizedDisk } from '../../env/sized-disk.ts';
import { ScriptedCluster } from '../cluster.ts';
import { getOutcome, startApplication } from '../library.ts';
import { expect, type Scenario } from '../scenario.ts';

const MIB = 1 << 20;
const JOBS = 32;
const CONCURRENCY = 4;
const JOB_BYTES = 4000;
const RESULT = 'r'.repeat(JOB_BYTES / 4);
const HANDLER_MS = 60;

type Handler = (job: Job, client: Client) => Promise<unknown>;

/** The sizes that apply once the backlog is stored. Any quota makes the nodes count the data. */
const LIMITS = {
  'a lowered quota': { quotaBytes: 1000, freeBytes: 1024 * MIB },
  'a disk without room for a snapshot': { quotaBytes: 1024 * MIB, freeBytes: 1.5 * MIB },
} as const;
type Limit = keyof typeof LIMITS;

/** A cluster with a backlog. It measures the data after each call of a handler. */
class Backlog {
  readonly cluster: ScriptedCluster;
  /** The time of each call of a handler. */
  readonly starts: Millis[] = [];
  client!: Client;
  #clientCount = 0;
  #initialBytes = 0;
  #peakBytes = 0;

  constructor(seed: number, size: number) {
    this.cluster = new ScriptedCluster(size, { seed, disk: { segmentBytes: MIB / 4 } });
  }

  async fill(limit: Limit): Promise<this> {
    const { cluster } = this;
    const { quotaBytes, freeBytes } = LIMITS[limit];
    for (const node of cluster.sim.nodes) node.storage.limitSize(2048 * MIB);
    cluster.start(...cluster.ids);
    await cluster.leader();
    this.client = this.connect();
    const queue = this.client.queue('backlog');
    await cluster.complete(queue.configure({ maxAttempts: 1000, backoffMs: 200 }));
    for (let i = 0; i < JOBS; i += 1) await cluster.complete(queue.publish('j'.repeat(JOB_BYTES)));
    for (const node of cluster.sim.nodes) {
      const disk = node.storage.sized as SizedDisk;
      disk.foreignBytes = disk.free - freeBytes;
      node.setup = { quotaBytes };
    }
    cluster.restart(...cluster.ids);
    await cluster.leader();
    const outcome = await cluster.complete(getOutcome(this.client.put('probe', RESULT)));
    expect(outcome === 'NO_SPACE rejected', `a write without a job is rejected, not ${outcome}`);
    this.#initialBytes = this.#measure();
    return this;
  }

  connect(): Client {
    return startApplication(this.cluster, this.#clientCount++).client;
  }

  work(handler: Handler, client: Client = this.client, name = 'backlog'): Worker {
    const run = async (job: Job): Promise<void> => {
      this.starts.push(this.cluster.now);
      await this.sleep(HANDLER_MS);
      await handler(job, client).finally(() => this.#measure());
    };
    return client.queue(name).work(run, { concurrency: CONCURRENCY, onError: () => {} });
  }

  /** Keeps writing new keys, whatever the replies are. */
  async keepWriting(client: Client, toKey: (count: number) => string): Promise<void> {
    for (let count = 0; ; count += 1) {
      await getOutcome(client.put(toKey(count), RESULT.repeat(4)));
      await this.sleep(5);
    }
  }

  sleep(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.cluster.sim.eventQueue.after(ms, resolve));
  }

  async checkDrains(name = 'backlog'): Promise<void> {
    const isDrained = async (): Promise<boolean> => {
      const { acknowledged, published } = await this.client.queue(name).info();
      return acknowledged === published;
    };
    const endMs = this.cluster.now + 60_000;
    while (!(await this.cluster.complete(isDrained()))) {
      expect(this.cluster.now < endMs, `the queue ${name} drains within a minute`);
      await this.cluster.run(200);
    }
  }

  checkCalls(callsMax: number): void {
    const { length } = this.starts;
    expect(length <= callsMax, `the handlers run at most ${callsMax} times, not ${length}`);
  }

  checkGrowth(jobsMax: number): void {
    const jobs = Math.floor((this.#peakBytes - this.#initialBytes) / JOB_BYTES);
    expect(jobs <= jobsMax, `the data grows by the size of at most ${jobsMax} jobs, not ${jobs}`);
  }

  #measure(): number {
    const [leader] = this.cluster.sim.leaders;
    const bytes = leader?.stateMachine?.managedStorage?.storedBytes ?? 0;
    this.#peakBytes = Math.max(this.#peakBytes, bytes);
    return bytes;
  }
}

const putResult: Handler = ({ id }, client) => client.put(`results/${id}`, RESULT);

const writeInEveryWay: Handler = async (job, client) => {
  await using _ = await client.lock(`locks/${job.id}`);
  await putResult(job, client);
  await client.increment('count');
  await client.queue('next').publish(RESULT);
  const then = [{ op: 'put', key: `done/${job.id}`, value: RESULT }] as const;
  await job.ack({ then });
};

async function drainPipeline(seed: number, limit: Limit): Promise<void> {
  const backlog = await new Backlog(seed, 3).fill(limit);
  backlog.work(writeInEveryWay);
  backlog.work(writeInEveryWay, backlog.connect());
  backlog.work(({ id }, client) => client.put(`sent/${id}`, 1), backlog.connect(), 'next');
  await backlog.cluster.run(300);
  backlog.cluster.restart(await backlog.cluster.leader());
  await backlog.checkDrains();
  await backlog.checkDrains('next');
  backlog.checkCalls(2 * JOBS);
  backlog.checkGrowth(2 * CONCURRENCY);
}

/** The handler writes through the client of the busy writer, as behind a gateway. One job fails once. */
async function drainBesideOwnWriter(seed: number, limit: Limit): Promise<void> {
  const backlog = await new Backlog(seed, 1).fill(limit);
  const shared = backlog.connect();
  void backlog.keepWriting(shared, (count) => `events/${count}`);
  await backlog.cluster.run(100);
  backlog.work(async (job) => {
    if (job.id === 1 && job.attempt === 1) throw new Error('the mail server is busy');
    await putResult(job, shared);
  });
  await backlog.checkDrains();
  backlog.checkCalls(JOBS + 1);
  backlog.checkGrowth(CONCURRENCY);
}

/** The worker's own client keeps writing other keys, which look like the results or have no common prefix. */
async function drainBesideApplication(seed: number, limit: Limit): Promise<void> {
  for (const toKey of [(n: number) => `results/${1000 + n}`, toUnrelatedKey]) {
    const backlog = await new Backlog(seed, 1).fill(limit);
    void backlog.keepWriting(backlog.client, toKey);
    await backlog.cluster.run(100);
    backlog.work(putResult);
    await backlog.checkDrains();
    // The first jobs are not flagged, so they fail once.
    backlog.checkCalls(JOBS + CONCURRENCY);
    // Each of the three debts can reach the size of the running jobs. On a full disk, the worker keeps its failed
    // jobs, so they count as running. The application then borrows that much alone, plus a write-off and the results.
    const [writeOffs, results] = [1, CONCURRENCY / 4];
    const extraJobs = limit === 'a lowered quota' ? 0 : writeOffs + results;
    backlog.checkGrowth(3 * CONCURRENCY + extraJobs);
  }
}

/** No two of these keys have the same prefix, so their writer is never excluded. */
function toUnrelatedKey(count: number): string {
  return `${[...`${count}`].map((digit) => 'abcdefghij'[+digit]).join('')}/visit`;
}

async function drainBesideOtherWriter(seed: number, limit: Limit): Promise<void> {
  const backlog = await new Backlog(seed, 1).fill(limit);
  void backlog.keepWriting(backlog.connect(), toUnrelatedKey);
  backlog.work(async (job, client) => {
    await putResult(job, client);
    const then = [{ op: 'put', key: `done/${job.id}`, value: RESULT.repeat(2) }] as const;
    await job.ack({ then });
  });
  await backlog.checkDrains();
  backlog.checkCalls(JOBS + CONCURRENCY);
  backlog.checkGrowth(4 * CONCURRENCY);
}

async function drainAfterFailures(seed: number): Promise<void> {
  const backlog = await new Backlog(seed, 1).fill('a lowered quota');
  const failing = backlog.work(async ({ id, delivery }, client) => {
    await client.put(`attempts/${id}/${delivery}`, RESULT.repeat(3));
    throw new Error('the mail server refused the connection');
  });
  await backlog.cluster.run(50_000);
  // Both debts can reach the size of the running jobs, and five write-offs fit into this time.
  backlog.checkGrowth(2 * CONCURRENCY + 5);
  await backlog.cluster.complete(failing.close());
  backlog.work(putResult);
  await backlog.checkDrains();
}

async function probeWithoutSpace(seed: number): Promise<void> {
  const backlog = await new Backlog(seed, 1).fill('a lowered quota');
  let result = RESULT.repeat(20);
  backlog.work(({ id }, client) => client.put(`results/${id}`, result));
  await backlog.cluster.run(30_000);
  const probes = backlog.starts.slice(CONCURRENCY);
  const gaps = probes.slice(1).map((at, i) => Math.round(at - (probes[i] as Millis)));
  const isGrowing = gaps.every((gap, i) => gap > Math.max(HANDLER_MS, gaps[i - 2] ?? 0));
  expect(gaps.length > 5 && isGrowing, `single jobs run at growing intervals, not at ${gaps}`);
  backlog.checkGrowth(0);
  result = RESULT;
  await backlog.checkDrains();
  const overlaps = backlog.starts
    .slice(-JOBS)
    .some((at, i, all) => Number(all[i + CONCURRENCY - 1]) - at < HANDLER_MS);
  expect(overlaps, 'the worker regains its concurrency');
}

/** Jobs that never end have started before the shortage, and one of the probes is such a job too. */
async function probeBesideLongJobs(seed: number): Promise<void> {
  const backlog = await new Backlog(seed, 1).fill('a lowered quota');
  let [result, endless] = [RESULT.repeat(40), 2];
  backlog.work(({ id }, client) =>
    endless-- > 0 ? new Promise(() => {}) : client.put(`results/${id}`, result),
  );
  await backlog.cluster.run(15_000);
  const probes = backlog.starts.length - CONCURRENCY;
  expect(probes > 5, `the worker keeps trying jobs beside the long ones, but tried ${probes}`);
  [result, endless] = [RESULT, 1];
  await backlog.cluster.run(35_000);
  const { acknowledged } = await backlog.cluster.complete(backlog.client.queue('backlog').info());
  expect(acknowledged === JOBS - 3, `all ${JOBS - 3} short jobs finish, not ${acknowledged}`);
}

function listDrains(limit: Limit): Readonly<Record<string, Scenario>> {
  const title = `a backlog drains despite ${limit} and`;
  return {
    [`a pipeline drains despite ${limit} and a new leader`]: (seed) => drainPipeline(seed, limit),
    [`${title} a busy writer in the handler's client`]: (seed) => drainBesideOwnWriter(seed, limit),
    [`${title} the other writes of the worker's client`]: (seed) =>
      drainBesideApplication(seed, limit),
    [`${title} another busy client`]: (seed) => drainBesideOtherWriter(seed, limit),
  };
}

export const BACKLOG_SCENARIOS: Readonly<Record<string, Scenario>> = {
  ...listDrains('a lowered quota'),
  ...listDrains('a disk without room for a snapshot'),
  'jobs that write and then fail add little data, and drain once they succeed': drainAfterFailures,
  'a worker that lacks space tries one job at a time, at growing intervals': probeWithoutSpace,
  'long jobs do not keep a worker from recovering from a shortage': probeBesideLongJobs,
};
