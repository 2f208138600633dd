import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { checkNotices, GroupRuns } from '../checks/group-runs.ts';
import { FULL_NOTICE_ROUNDS } from '../checks/logs.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { poll, startRounds } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const INTERVAL_MS = 5000;
/** The first group stays paused until the others have finished, and the second is paused for a time. */
const GROUPS = ['stopped', 'slowed', 'free'] as const;
const VALUES = [0, 1, 2, 3, 4, 5];
const STEP_MS = 40;
const PAUSE_MS = 700;
const HANDLER_MS = 5;
const FATAL_VALUE = 2;

type Notice = { readonly id: number };

/**
 * Publishes each group's jobs in reverse, with times that sort them. A job is never due before its publish, so
 * after a slow publish the order is unknown, and the jobs are published again for later times.
 */
async function publishByTime(queue: Queue<number>): Promise<number> {
  for (let leadMs = 300; ; leadMs *= 2) {
    const firstAt = Date.now() + leadMs;
    const publish = (group: string) =>
      VALUES.toReversed().map((value) =>
        queue.publish(value, { group, at: firstAt + value * STEP_MS }),
      );
    await settleAll(GROUPS.flatMap(publish));
    if (Date.now() < firstAt) return firstAt;
    await queue.purge();
  }
}

async function runJobs(queue: Queue<number>): Promise<void> {
  const firstAt = await publishByTime(queue);
  await queue.pause({ group: 'stopped' });
  const earliest = { stopped: Infinity, slowed: Date.now() + PAUSE_MS, free: 0 };
  await queue.pause({ group: 'slowed', forMs: PAUSE_MS });
  const [runs, problems, started] = [new GroupRuns(), [] as (string | null)[], new Set<string>()];
  const handle = async (job: Job<number>): Promise<void> => {
    const group = job.group as keyof typeof earliest;
    const earlyMs = Math.max(earliest[group], firstAt + job.value * STEP_MS) - Date.now();
    problems.push(
      runs.start(job),
      earlyMs > 0 ? `a job of ${group} ran ${earlyMs} ms early` : null,
    );
    started.add(`${group} ${job.value}`);
    await sleep(HANDLER_MS);
    runs.stop(job);
    if (job.value === FATAL_VALUE) throw new Error('it fails');
  };
  await using _worker = queue.work(handle, {
    concurrency: 3,
    ttlMs: WORKER_TTL_MS,
    onError: ignore,
  });
  await waitForBacklog(queue, VALUES.length);
  earliest.stopped = 0;
  await queue.resume({ group: 'stopped' });
  await waitForBacklog(queue, 0);
  assert.deepEqual(problems.filter(Boolean), [], `${queue.name}: a group lost its order or pause`);
  assert.equal(started.size, GROUPS.length * VALUES.length, `${queue.name}: some jobs never ran`);
}

function waitForBacklog(queue: Queue<number>, jobs: number): Promise<void> {
  return poll(`${queue.name}: the backlog did not fall to ${jobs} jobs`, async () => {
    const { ready, running, delayed } = await queue.info();
    return ready + running + delayed <= jobs;
  });
}

async function runRound(queue: Queue<number>, notices: Queue<Notice>): Promise<void> {
  await notices.configure({ maxBytes: 1 });
  await queue.configure({ maxAttempts: 2, backoffMs: 10, deadLetterQueue: notices.name });
  await runJobs(queue);
  const { dead, unforwarded } = await queue.info();
  assert.ok(
    dead >= GROUPS.length && unforwarded === dead,
    `${queue.name}: ${unforwarded} of ${dead} letters wait for room`,
  );
  await notices.configure({ maxBytes: 1 << 20 });
  await poll(
    `${queue.name}: the notices did not follow`,
    async () => !(await queue.info()).unforwarded,
  );
  const problem = checkNotices(
    await Array.fromAsync(notices.list({ state: 'ready' }), ({ value }) => value.id),
    await Array.fromAsync(queue.deadLetters(), ({ id }) => id),
  );
  assert.ok(problem === null, `${queue.name}: ${problem}`);
  await notices.delete();
}

/** Runs groups whose jobs are delayed to sort them, with pauses, and with a dead letter queue that is full. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.groupLimits)) return undefined;
  const { client } = soak.kv.cluster;
  return startRounds<number>(soak, FULL_NOTICE_ROUNDS, INTERVAL_MS, (queue) =>
    runRound(queue, client.queue(`${queue.name}/notices`)),
  );
};
