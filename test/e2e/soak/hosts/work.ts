/** The application code of a host. It has the default timeouts of the client library. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, Job } from '../../../../lib/client/client.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { logEvent, QUEUE, RESULT_PREFIX } from './protocol.ts';

/** The default TTL of a lock. With that of a worker, an audit would wait 30 s after each kill. */
const WORKER_TTL_MS = 10_000;
const JOB_MS_MAX = 200;
const HOLD_MS_MAX = 2000;
const LOCK_REST_MS = 500;
const GUARDED_KEY = 'guarded/fence';

/** Waits for `ms`, or until `signal` aborts. */
function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(ms, undefined, { signal }).catch(() => {});
}

/** Logs the failure of a task. The harness decides whether a fault explains it. */
async function attempt(task: string, run: () => Promise<void>): Promise<void> {
  const startedAt = Date.now();
  try {
    await run();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    logEvent('host.error', { task, startedAt, code, reason: message });
    throw error;
  }
}

async function runJob(job: Job<number>, random: Prng): Promise<void> {
  logEvent('host.job', { number: job.value, attempt: job.attempt });
  await sleep(random.between(0, JOB_MS_MAX));
  // biome-ignore lint/suspicious/noThenProperty: these are the steps of the acknowledgement.
  await job.ack({ then: [{ op: 'increment', key: `${RESULT_PREFIX}${job.value}` }] });
}

async function useLock(client: Client, random: Prng, signal: AbortSignal): Promise<void> {
  const lock = await client
    .lock('hosts', { signal })
    .catch((error: unknown) => (error === signal.reason ? null : Promise.reject(error)));
  if (lock === null) return;
  try {
    await pause(random.between(0, HOLD_MS_MAX), signal);
    const { succeeded, results } = await client.txn({
      if: [lock.guard],
      // biome-ignore lint/suspicious/noThenProperty: this is the branch of a transaction.
      then: [
        { op: 'get', key: GUARDED_KEY },
        { op: 'put', key: GUARDED_KEY, value: lock.fence },
      ],
    });
    const previous = Number(results[0]?.['value'] ?? 0);
    assert.ok(previous < lock.fence, `fence ${lock.fence} wrote after fence ${previous}`);
    lock.signal.throwIfAborted();
    assert.ok(succeeded, `${lock.key} is gone, but its lock is held`);
  } finally {
    await lock.release();
  }
  logEvent('host.locked');
}

/** Runs jobs and takes turns at a lock until `signal` aborts, and then finishes what it has begun. */
export async function work(client: Client, random: Prng, signal: AbortSignal): Promise<void> {
  // `attempt` logs each failed job for the harness, and a lost lease shows as a second delivery.
  const options = { ttlMs: WORKER_TTL_MS, onError: (): void => {} };
  const worker = client
    .queue<number>(QUEUE)
    .work((job) => attempt('job', () => runJob(job, random)), options);
  while (!signal.aborted) {
    await attempt('lock', () => useLock(client, random, signal)).catch(() => {}); // It was logged.
    await pause(LOCK_REST_MS, signal);
  }
  await worker.close();
}
