import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { DeadLetter, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { checkDeadLetters } from '../checks/jobs.ts';
import type { Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const PREFIX = 'failing/';
const INTERVAL_MS = 5000;
const VALUES: readonly string[] = ['a', 'b', 'c', 'd'];
const SETTINGS = { maxAttempts: 2, backoffMs: 10 } as const;
const POLL_INTERVAL_MS = 100;
/** Only replies count, so an outage does not use up the wait. */
const POLLS_MAX = 400;

async function verifyDeadLetters(
  soak: Soak,
  queue: Queue,
  expected: readonly DeadLetter[],
): Promise<void> {
  for (let polls = 0; polls < POLLS_MAX && (await queue.info()).dead < expected.length; polls++) {
    await sleep(POLL_INTERVAL_MS);
  }
  const letters: DeadLetter[] = [];
  for await (const letter of queue.deadLetters()) letters.push(letter);
  const problem = checkDeadLetters(letters, expected, hasQueues(soak, FEATURES.crashCount));
  assert.ok(problem === null, `${queue.name}: ${problem}`);
}

/** Publishes jobs that always fail, retries two of the dead letters, and purges them all. */
async function runRound(soak: Soak, queue: Queue<string>): Promise<void> {
  await queue.configure(SETTINGS);
  const expected = await settleAll(
    VALUES.map(async (value) => {
      const { id } = await queue.publish(value);
      return { id, value, attempts: SETTINGS.maxAttempts, reason: `${value} fails` };
    }),
  );
  const worker = queue.work(({ value }) => Promise.reject(`${value} fails`), {
    onError: ignore,
    concurrency: VALUES.length,
    ttlMs: WORKER_TTL_MS,
  });
  try {
    await verifyDeadLetters(soak, queue, expected);
    const ids = expected.slice(1, 3).map(({ id }) => id);
    assert.deepEqual(await queue.retryDead(ids), { retried: ids.length });
    await verifyDeadLetters(soak, queue, expected);
  } finally {
    await worker.close();
  }
  assert.deepEqual(await queue.purge(), { purged: VALUES.length });
  const { ready, running, delayed, dead, bytes } = await queue.info();
  assert.deepEqual([ready, running, delayed, dead, bytes], [0, 0, 0, 0, 0]);
  assert.deepEqual(await queue.delete(), { deleted: true });
}

/** Each round has a new queue, because a write of an interrupted round may take effect later. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak)) return undefined;
  const { client } = soak.kv.cluster;
  const interrupted = new Set<string>();
  let round = 0;
  soak.load.every('dead letters', INTERVAL_MS, async () => {
    const name = `${PREFIX}${round++}`;
    interrupted.add(name);
    await runRound(soak, client.queue(name));
    interrupted.delete(name);
    soak.jobCounts.deadLetters += VALUES.length;
  });
  return async () => {
    for (const { name } of await retryUntilDone(() => client.queues())) {
      if (!name.startsWith(PREFIX)) continue;
      assert.ok(interrupted.has(name), `the queue ${name} exists although it was deleted`);
      await retryUntilDone(() => client.queue(name).delete());
    }
  };
};
