import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { JobState, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const PREFIX = 'control/';
const INTERVAL_MS = 3000;
const DAY_MS = 86_400_000;
const POLL_INTERVAL_MS = 100;
/** Only replies count, so an outage does not use up the wait. */
const POLLS_MAX = 400;

async function listValues(queue: Queue, state: JobState): Promise<readonly unknown[]> {
  const values: unknown[] = [];
  for await (const { value } of queue.list({ state })) values.push(value);
  return values;
}

/** Publishes with every option, and then looks up and removes jobs. It leaves four. */
async function arrangeJobs(queue: Queue<string>): Promise<void> {
  const [, , first, again, replaced, unwanted] = await settleAll([
    queue.publish('low'),
    queue.publish('high', { priority: 9 }),
    queue.publish('draft', { unique: 'key', delayMs: DAY_MS }),
    queue.publish('ignored', { unique: 'key' }),
    queue.publish('final', { unique: 'key', replace: true, priority: 5 }),
    queue.publish('unwanted'),
    queue.publish('tomorrow', { at: Date.now() + DAY_MS }),
  ]);
  const id = Number(first?.id);
  assert.deepEqual(
    [first, again, replaced],
    [true, false, false].map((added) => ({ id, added })),
  );
  const record = await queue.get(id);
  const expected = { id, state: 'ready', value: 'final', attempts: 0, priority: 5 };
  assert.deepEqual(record, { ...record, ...expected });
  assert.deepEqual(await queue.remove([Number(unwanted?.id)]), { removed: 1 });
  assert.deepEqual(await listValues(queue, 'ready'), ['high', 'final', 'low']);
  assert.deepEqual(await listValues(queue, 'delayed'), ['tomorrow']);
  assert.deepEqual(await queue.purge({ state: 'delayed' }), { purged: 1 });
  await queue.publish('soon', { at: Date.now() + 500 });
}

/** The worker starts while the queue is paused, and snoozes each job once. */
async function runRound(queue: Queue<string>): Promise<void> {
  await queue.configure({ maxAttempts: 100 });
  await queue.pause();
  const seen = new Set<string>();
  const worker = queue.work(
    (job) => (seen.size < seen.add(job.value).size ? job.snooze(50) : undefined),
    { concurrency: 2, ttlMs: WORKER_TTL_MS, onError: ignore },
  );
  try {
    await arrangeJobs(queue);
    assert.deepEqual([...seen], [], `${queue.name} delivered jobs while it was paused`);
    await queue.resume();
    for (let polls = 0; (await queue.info()).acknowledged < 4; polls += 1) {
      assert.ok(polls < POLLS_MAX, `${queue.name} did not drain after it was resumed`);
      await sleep(POLL_INTERVAL_MS);
    }
  } finally {
    await worker.close({ waitMs: 1000 });
  }
  assert.deepEqual([...seen].sort(), ['final', 'high', 'low', 'soon']);
  const { published, bytes } = await queue.info();
  assert.deepEqual([published, bytes], [6, 0]);
  await queue.delete();
}

/** Each round has a new queue, because a write of an interrupted round may take effect later. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.jobControl)) return undefined;
  const { client } = soak.kv.cluster;
  let round = 0;
  soak.load.every('job control', INTERVAL_MS, async () => {
    await runRound(client.queue(`${PREFIX}${round++}`));
    soak.jobCounts.controlRounds += 1;
  });
  return async () => {
    for (const { name } of await retryUntilDone(() => client.queues()))
      if (name.startsWith(PREFIX)) await retryUntilDone(() => client.queue(name).delete());
  };
};
