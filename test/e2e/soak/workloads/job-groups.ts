import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { checkNotices, GroupRuns } from '../checks/group-runs.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { poll, startRounds } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const INTERVAL_MS = 4000;
const GROUPS = 4;
const VALUES = Array.from({ length: 6 * GROUPS }, (_, i) => i);
const WORKER = { concurrency: 3, prefetch: 2, ttlMs: WORKER_TTL_MS, onError: ignore } as const;
const HANDLER_MS = 5;

type Notice = { readonly id: number; readonly group: string; readonly value: number };

const groupOf = (value: number): string => `group ${value % GROUPS}`;
const isFatal = (value: number): boolean => value % 7 === 3;

/** Runs the jobs with two workers. Some fail once, and keep their turn. Others die, and must pass it on. */
async function runJobs(queue: Queue<number>): Promise<void> {
  const [runs, problems, started] = [new GroupRuns(), [] as (string | null)[], new Set<number>()];
  const handle = async (job: Job<number>): Promise<void> => {
    problems.push(runs.start(job));
    started.add(job.value);
    await sleep(HANDLER_MS);
    runs.stop(job);
    if (isFatal(job.value) || (job.value % 5 === 0 && job.attempt === 1))
      throw new Error('it fails');
  };
  const workers = [1, 2].map(() => queue.work(handle, WORKER));
  try {
    const publish = (value: number) =>
      queue.publish(value, { group: groupOf(value), key: `${value}` });
    await settleAll(VALUES.map(publish));
    await poll(`${queue.name}: a group did not continue`, async () => {
      const { ready, running, delayed } = await queue.info();
      return ready + running + delayed === 0;
    });
  } finally {
    await Promise.all(workers.map((worker) => worker.close()));
  }
  assert.deepEqual(problems.filter(Boolean), [], `${queue.name}: the groups lost their order`);
  assert.equal(started.size, VALUES.length, `${queue.name}: only ${started.size} jobs ran`);
}

async function runRound(queue: Queue<number>, notices: Queue<Notice>): Promise<void> {
  await queue.configure({ maxAttempts: 2, backoffMs: 10, deadLetterQueue: notices.name });
  await runJobs(queue);
  const [dead, noticed]: [number[], number[]] = [[], []];
  for await (const { id } of queue.deadLetters()) dead.push(id);
  for await (const { value: notice } of notices.list({ state: 'ready' })) {
    assert.equal(
      notice.group,
      groupOf(notice.value),
      `${notices.name}: a notice has another group`,
    );
    noticed.push(notice.id);
  }
  assert.ok(dead.length >= VALUES.filter(isFatal).length, `${queue.name} lacks dead letters`);
  const problem = checkNotices(noticed, dead);
  assert.ok(problem === null, `${queue.name}: ${problem}`);
  await notices.delete();
}

/** Runs ordered groups in a queue that has a dead letter queue. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.jobGroups)) return undefined;
  const { client } = soak.kv.cluster;
  return startRounds<number>(soak, 'groups', INTERVAL_MS, (queue) =>
    runRound(queue, client.queue(`${queue.name}/notices`)),
  );
};
