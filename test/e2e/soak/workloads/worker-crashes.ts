import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { clientError } from '../../../../lib/client/common/request.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { exit } from '../../support/cluster.ts';
import { checkRate } from '../checks/job-runs.ts';
import type { Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { IDLE_OPTIONS, poll, startRounds, verifyFinished, waitFor } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore } from '../queues/workers.ts';

const PROGRAM = new URL('../programs/doomed-worker.js', import.meta.url);
const NAME = 'crashes';
/** Each round starts two processes, so rounds are rare. */
const INTERVAL_MS = 45_000;
/** The workers are killed during the last attempt of each retried job. */
const SETTINGS = { maxAttempts: 2, backoffMs: 0 } as const;
const RETRIED_JOBS = 3;
/** On a busy computer, a process can take longer to start than the harness allows a whole step. */
const START_TIMEOUT_MS = 15_000;
/** The places that the suspects and the long job leave to the paced jobs. */
const FREE_PLACES = 6;
const CONCURRENCY = FREE_PLACES + RETRIED_JOBS + 1;
const PACED = { jobs: 40, intervalMs: 25 } as const;

type Kind = 'retried' | 'long' | 'paced';

/** Starts a worker process, runs `task` once that holds every retried job, and then kills it. */
async function crashWorker(
  { kv }: Soak,
  queue: Queue<Kind>,
  task?: () => Promise<void>,
): Promise<void> {
  const endpoints = kv.cluster.nodes.addresses.map(({ client }) => client).join();
  const child = fork(PROGRAM, [endpoints, queue.name, `${RETRIED_JOBS}`], { silent: true });
  let [isFull, hasRun, output] = [false, false, ''];
  child.once('message', () => (isFull = true));
  child.stderr?.on('data', (text) => (output += text));
  const deadline = performance.now() + START_TIMEOUT_MS;
  try {
    await poll(`a worker process did not take the jobs of ${queue.name}`, async () => {
      if (!isFull && performance.now() > deadline)
        throw clientError(
          'queue.take',
          'TIMEOUT',
          'a worker process did not take its jobs in time',
        );
      // A fault can end the lease before the jobs arrive, and a process gets only one isolated job.
      const { suspects } = await queue.info();
      return isFull || child.exitCode !== null || suspects > 0;
    });
    hasRun = isFull;
    if (hasRun) await task?.();
  } finally {
    child.kill('SIGKILL');
  }
  const code = await exit(child);
  assert.ok(!code, `a worker process failed: ${output}`);
  if (code === null && hasRun) return;
  throw clientError('queue.take', 'LEASE_EXPIRED', 'a worker process lost its lease too early');
}

/** A worker that finishes the paced jobs at once, and holds all others until `release` is called. */
function startSurvivor({ report }: Soak, queue: Queue<Kind>) {
  const held = new Set<Job<Kind>>();
  const finished = new Set<number>();
  let release = ignore;
  const released = new Promise<void>((resolve) => (release = resolve));
  const run = async (job: Job<Kind>): Promise<void> => {
    const { id, value, attempt } = job;
    if (attempt !== (value === 'retried' ? 2 : 1))
      report.fail(NAME, `the ${value} job ${id} of ${queue.name} ran as attempt ${attempt}`);
    if (value === 'paced') return void finished.add(id);
    held.add(job);
    await released;
  };
  const worker = queue.work(run, { concurrency: CONCURRENCY, onError: ignore });
  const count = (kind: Kind): number =>
    [...held].filter(({ value, signal }) => value === kind && !signal.aborted).length;
  return { worker, finished, release, count };
}

/** Publishes jobs at a steady pace, waits for all of them, and returns the jobs per second. */
async function measureRate(queue: Queue<Kind>, finished: ReadonlySet<number>): Promise<number> {
  const [startedAt, expected] = [performance.now(), finished.size + PACED.jobs];
  const publish = (i: number) => sleep(i * PACED.intervalMs).then(() => queue.publish('paced'));
  await settleAll(Array.from({ length: PACED.jobs }, (_, i) => publish(i)));
  await waitFor(queue, 'other jobs to run beside the held ones', () => finished.size === expected);
  return (PACED.jobs * 1000) / (performance.now() - startedAt);
}

/**
 * Measures the rate of `queue`, and at the same time that of a queue without crashes. A worker needs a
 * commit for each round of jobs, so both rates follow the latency of that moment.
 */
async function measureBesideControl(
  { kv }: Soak,
  queue: Queue<Kind>,
  finished: ReadonlySet<number>,
): Promise<number[]> {
  const control = kv.cluster.client.queue<Kind>(`${queue.name}/control`);
  const finishedInControl = new Set<number>();
  const options = { concurrency: FREE_PLACES, onError: ignore };
  const worker = control.work(({ id }) => void finishedInControl.add(id), options);
  try {
    // The worker must have its lease before the measurement starts.
    await control.publish('paced');
    await waitFor(control, 'the first job', () => finishedInControl.size > 0);
    return await settleAll([measureRate(queue, finished), measureRate(control, finishedInControl)]);
  } finally {
    await worker.close();
    await control.delete();
  }
}

async function runRound(soak: Soak, queue: Queue<Kind>): Promise<void> {
  const { load, report } = soak;
  const [wasCalm, wasTimed] = [load.isCalm, load.isTimed];
  await queue.configure(SETTINGS);
  await settleAll(Array.from({ length: RETRIED_JOBS }, () => queue.publish('retried')));
  await crashWorker(soak, queue);
  let survivor = null as ReturnType<typeof startSurvivor> | null;
  let before = 0;
  try {
    await crashWorker(soak, queue, async () => {
      survivor = startSurvivor(soak, queue);
      await queue.publish('long');
      before = await measureRate(queue, survivor.finished);
    });
    assert.ok(survivor);
    const { count, finished, release } = survivor;
    // An older cluster isolates a suspect at once.
    const suspects = hasQueues(soak, FEATURES.deliveries) ? RETRIED_JOBS : 1;
    await waitFor(
      queue,
      'the suspects to run beside a long job',
      () => count('retried') >= suspects,
    );
    const [after = 0, control = 0] = await measureBesideControl(soak, queue, finished);
    const [a, b, c] = [before, after, control].map((rate) => rate.toFixed(1));
    const rates = `${a} jobs/s before the crash, ${b} after it, and ${c} in the control queue`;
    report.record(`${queue.name}: ${rates}`);
    const problem = checkRate(Math.max(control, wasTimed ? before : 0), after);
    if (problem !== null && wasCalm && load.isCalm) report.fail(NAME, `${problem}: ${rates}`);
    release();
    await queue.idle(IDLE_OPTIONS);
  } finally {
    survivor?.release();
    await survivor?.worker.close();
  }
  await verifyFinished(queue);
}

/**
 * Kills two worker processes in turn during the retries of the same jobs, which makes those suspects.
 * Other jobs must keep their rate while the suspects and a long job run, and no job may lose an attempt.
 */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.crashCount)) return undefined;
  soak.kv.cluster.intended.push(
    ({ event, queue }) => event === 'queue.crash' && String(queue).startsWith(`${NAME}/`),
  );
  return startRounds<Kind>(soak, NAME, INTERVAL_MS, (queue) => runRound(soak, queue), {
    isUnpaced: true,
  });
};
