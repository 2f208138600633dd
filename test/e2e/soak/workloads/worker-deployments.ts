import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Job, type Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { poll, startRounds, verifyFinished, waitFor } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore } from '../queues/workers.ts';

const INTERVAL_MS = 10_000;
/** There are more deployments than a job has attempts, and as many as the crashes that it may have. */
const DEPLOYMENTS = 5;
const SETTINGS = { maxAttempts: 2, backoffMs: 0 } as const;
const JOBS = 4;
const WORKER = { concurrency: 2, prefetch: 1, ttlMs: 10_000, onError: ignore } as const;
const CLEANUP_MS = 20;

type Instance = { readonly hasJob: () => boolean; readonly stop: () => Promise<void> };

/** Starts an instance of an application. Its jobs outlast it, unless it is the last one. */
function startInstance({ kv, report }: Soak, name: string, number: number): Instance {
  // The cluster would keep each of its own clients in memory until the end of the run.
  const client = connect({ endpoints: kv.cluster.nodes.addresses.map((it) => it.client) });
  let hasJob = false;
  const run = async ({ id, attempt, signal }: Job): Promise<void> => {
    hasJob = true;
    if (attempt !== 1)
      report.fail('deployments', `job ${id} of ${name} lost ${attempt - 1} attempts`);
    if (number === DEPLOYMENTS) return;
    if (!signal.aborted) await once(signal, 'abort');
    await sleep(CLEANUP_MS);
    throw signal.reason;
  };
  const worker = client.queue(name).work(run, WORKER);
  const stop = async (): Promise<void> => {
    // Some applications close only their client.
    if (number % 2 === 0) await worker.close({ waitMs: 5 * CLEANUP_MS });
    await client.close({ waitMs: 0 });
  };
  return { hasJob: () => hasJob, stop };
}

async function runRound(soak: Soak, queue: Queue<number>): Promise<void> {
  await queue.configure(SETTINGS);
  await settleAll(Array.from({ length: JOBS }, (_, i) => queue.publish(i)));
  let current = startInstance(soak, queue.name, 0);
  try {
    for (let number = 1; number <= DEPLOYMENTS; number += 1) {
      await waitFor(queue, `a job to run after ${number - 1} deployments`, current.hasJob);
      const previous = current;
      current = startInstance(soak, queue.name, number);
      await previous.stop();
    }
    // Repeated shutdowns delay jobs, which `idle` ignores.
    await poll(`${queue.name} did not drain`, async () => (await queue.info()).bytes === 0);
  } finally {
    await current.stop();
  }
  await verifyFinished(queue);
  assert.equal((await queue.info()).acknowledged, JOBS);
}

/** Replaces workers during their jobs, which must cost no job an attempt or make it a dead letter. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.crashCount)) return undefined;
  soak.kv.cluster.intended.push(
    ({ event, queue }) => event === 'queue.shutdown' && String(queue).startsWith('deployments/'),
  );
  return startRounds<number>(soak, 'deployments', INTERVAL_MS, (queue) => runRound(soak, queue));
};
