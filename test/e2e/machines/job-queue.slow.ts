import { deepEqual, equal, ok } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { allocateMachineAddress } from '../package/cluster.ts';
import type { Job } from './job-queue-node.ts';

const PROGRAM = fileURLToPath(new URL('./job-queue-node.js', import.meta.url));
const IDS = [1, 2, 3, 4];
const PRODUCERS = 4;
const JOBS_PER_STEP = 32;
/** The log is compacted before node 4 joins, so that the node needs a snapshot. */
const SETTINGS = {
  'snapshot.everyEntries': 50,
  'snapshot.keepEntries': 10,
  'log.level': 'info',
  'log.format': 'json',
};

type Queue = Awaited<ReturnType<typeof createQueue>>;

async function createQueue(t: ExecutionContext) {
  const data = temporaryDirectory(t);
  const addresses: string[] = [];
  for (const id of IDS) addresses[id] = await allocateMachineAddress();
  const ports = await freePorts(IDS.length);
  const members = { 1: addresses[1], 2: addresses[2], 3: addresses[3] };
  const processes = new Map<number, ReturnType<typeof startProcess>>();
  return {
    start(id: number, version: number) {
      const place = id === 4 ? { listen: addresses[4], join: Object.values(members) } : { members };
      const options = JSON.stringify({ id, data, settings: SETTINGS, ...place });
      const argv = [PROGRAM, `${version}`, `${ports[id - 1]}`, options];
      const node = startProcess(t, process.execPath, argv);
      processes.set(id, node);
      return node;
    },
    async stop(id: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
      const node = processes.get(id);
      ok(node?.signal(signal), `node ${id} is not running`);
      const { code, stderr = '' } = (await node?.finish()) ?? {};
      if (signal === 'SIGTERM') t.is(code, 0, stderr);
      t.notRegex(stderr, /nondeterministic|handler\.failed/);
    },
    async call<T>(id: number, path: string, key?: string): Promise<T> {
      const request = key ? { body: key, headers: { 'idempotency-key': key } } : {};
      const url = `http://127.0.0.1:${ports[id - 1]}${path}`;
      const response = await fetch(url, { method: 'POST', ...request });
      if (!response.ok) throw new Error(await response.text());
      return (await response.json()) as T;
    },
  };
}

/** Enqueues jobs on all nodes in turn. Each job is sent until it has been acknowledged twice. */
function startLoad(t: ExecutionContext, queue: Queue) {
  const acknowledged = new Map<string, string>();
  const repeated = new Map<string, string>();
  const counts = { jobs: 0, attempts: 0 };
  let isRunning = true;
  let hasTestEnded = false;
  const enqueue = async (key: string): Promise<string> => {
    while (!hasTestEnded) {
      const id = (counts.attempts++ % IDS.length) + 1;
      const jobId = await queue.call<string>(id, '/jobs', key).catch(() => null);
      await sleep(25);
      if (jobId !== null) return jobId;
    }
    return '';
  };
  const producers = Array.from({ length: PRODUCERS }, async () => {
    while (isRunning) {
      const key = `job ${counts.jobs++}`;
      acknowledged.set(key, await enqueue(key));
      repeated.set(key, await enqueue(key));
    }
  });
  t.teardown(() => {
    hasTestEnded = true;
    isRunning = false;
  });
  return {
    counts,
    async progress(): Promise<void> {
      const target = acknowledged.size + JOBS_PER_STEP;
      await eventually(() => ok(acknowledged.size >= target, 'the queue accepts no jobs'));
    },
    async finish(): Promise<ReadonlyMap<string, string>> {
      isRunning = false;
      await Promise.all(producers);
      deepEqual(repeated, acknowledged);
      return acknowledged;
    },
  };
}

async function killLeader(queue: Queue): Promise<number> {
  const leader = await eventually(async () => {
    const { leader } = await queue.call<{ leader: number | null }>(1, '/status');
    ok(leader);
    return leader;
  });
  await queue.stop(leader, 'SIGKILL');
  return leader;
}

async function upgrade(t: ExecutionContext, queue: Queue): Promise<void> {
  for (const id of IDS) {
    await queue.stop(id, 'SIGTERM');
    if (id === 4) await t.throwsAsync(queue.call(1, '/ticket'), { message: 'UNKNOWN_OP' });
    queue.start(id, 2);
    await eventually(() => queue.call(id, '/list'));
  }
  await eventually(() => queue.call(1, '/ticket'));
}

test('a job queue keeps each job exactly once through a crash, a join, an upgrade and a restart', async (t) => {
  const queue = await createQueue(t);
  for (const id of [1, 2, 3]) queue.start(id, 1);
  const load = startLoad(t, queue);
  await load.progress();

  const killed = await killLeader(queue);
  await load.progress();
  queue.start(killed, 1);
  await queue.start(4, 1).waitForStderr('snapshot.install');
  await eventually(async () => {
    const { members } = await queue.call<{ members: { role: string }[] }>(4, '/members');
    equal(members.filter(({ role }) => role === 'voter').length, 4);
  });
  // The restarted program handles SIGTERM only once it serves requests.
  await eventually(() => queue.call(killed, '/list'));

  await upgrade(t, queue);
  await load.progress();

  const claimed = await eventually(() => queue.call<Job>(2, '/claim'));
  await Promise.all(IDS.map((id) => queue.stop(id, 'SIGKILL')));
  for (const id of IDS) queue.start(id, 2);
  await load.progress();
  const acknowledged = await load.finish();

  for (const id of IDS) {
    const jobs = await eventually(async () => {
      const ready = await queue.call<Job[]>(id, '/list');
      equal(ready.find((job) => job.id === claimed.id)?.attempt, claimed.attempt);
      return ready;
    });
    const enqueued = jobs.filter(({ body }) => body.startsWith('job '));
    const tickets = jobs.flatMap(({ ticket }) => (ticket === undefined ? [] : [ticket]));
    t.is(new Set(jobs.map(({ body }) => body)).size, jobs.length);
    // Unlike ava, node:assert ignores the order of a Map.
    deepEqual(new Map(enqueued.map((job) => [job.body, job.id])), acknowledged);
    t.true(jobs.length > enqueued.length, 'the leader has scheduled reports');
    t.true(tickets.length > 0 && tickets.length < jobs.length, 'only version 2 issues tickets');
    t.true(tickets.every(Number.isInteger) && new Set(tickets).size === tickets.length);
  }
  t.log(`${load.counts.jobs} jobs in ${load.counts.attempts} HTTP requests`);
});
