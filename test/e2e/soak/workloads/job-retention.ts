import assert from 'node:assert/strict';
import type { DeadLetter, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Workload } from '../context.ts';
import { poll, startRounds } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore, WORKER_TTL_MS } from '../queues/workers.ts';

const INTERVAL_MS = 7000;
const QUEUE_ATTEMPTS = 2;
/** The value of each job is the number of its attempts. The jobs fail permanently in this order. */
const ATTEMPTS: readonly number[] = [QUEUE_ATTEMPTS, 1, 3];
const KEPT = 2;
const AGE_MS = 500;

async function failJobs(queue: Queue<number>): Promise<void> {
  const options = { ttlMs: WORKER_TTL_MS, onError: ignore };
  const worker = queue.work(() => Promise.reject('it fails'), options);
  try {
    for (const attempts of ATTEMPTS) {
      const maxAttempts = attempts === QUEUE_ATTEMPTS ? undefined : attempts;
      const { id } = await queue.publish(attempts, { maxAttempts });
      await poll(`job ${id} of ${queue.name} did not become a dead letter`, async () => {
        return (await queue.get(id))?.state === 'dead';
      });
    }
  } finally {
    await worker.close();
  }
}

async function runRound(queue: Queue<number>): Promise<void> {
  await queue.configure({ maxAttempts: QUEUE_ATTEMPTS, backoffMs: 10, keepDead: { count: KEPT } });
  await failJobs(queue);
  const letters: DeadLetter<number>[] = [];
  for await (const letter of queue.deadLetters()) letters.push(letter);
  assert.deepEqual(
    letters.map(({ value, attempts, maxAttempts }) => [value, attempts, maxAttempts]),
    ATTEMPTS.slice(-KEPT).map((attempts) => [attempts, attempts, attempts]),
  );
  await queue.configure({ keepDead: { ageMs: AGE_MS } });
  await poll(`the dead letters of ${queue.name} did not expire`, async () => {
    const { dead, bytes } = await queue.info();
    return dead === 0 && bytes === 0;
  });
}

/** Fails jobs that have attempts of their own, and limits their dead letters by count and by age. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.jobTimes)) return undefined;
  return startRounds(soak, 'retention', INTERVAL_MS, runRound);
};
