import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Job, Queue } from '../../../../lib/client/client.ts';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Soak, Workload } from '../context.ts';
import { settleAll } from '../load.ts';
import { IDLE_OPTIONS, poll, startRounds } from '../queues/rounds.ts';
import { hasQueues } from '../queues/tracked-queue.ts';
import { ignore } from '../queues/workers.ts';

const NAME = 'single-attempts';
const INTERVAL_MS = 5000;
const ENDINGS = ['succeeds', 'throws', 'lacks space', 'is interrupted'] as const;
/** The TTL is shorter than many faults, so those interrupt jobs too. */
const WORKER = { concurrency: ENDINGS.length, ttlMs: 3000, onError: ignore } as const;

type Ending = (typeof ENDINGS)[number];

async function runRound({ report }: Soak, queue: Queue<Ending>, full: Queue): Promise<void> {
  const started = new Set<number>();
  let isWaiting = false;
  const run = async ({ id, value, signal }: Job<Ending>): Promise<void> => {
    if (started.has(id))
      return report.fail(NAME, `job ${id} of ${queue.name}, which ${value}, ran twice`);
    started.add(id);
    if (value === 'lacks space') await full.publish('too large');
    isWaiting ||= value === 'is interrupted';
    if (value === 'is interrupted' && !signal.aborted) await once(signal, 'abort');
    if (value !== 'succeeds') throw new Error('planned failure');
  };
  await settleAll(ENDINGS.map((ending) => queue.publish(ending, { maxAttempts: 1 })));
  const workUntil = async (end: Promise<unknown>): Promise<void> => {
    const worker = queue.work(run, WORKER);
    await end.finally(() => worker.close({ waitMs: 0 }));
  };
  const areOthersDone = async (): Promise<boolean> => {
    const { acknowledged, dead } = await queue.info();
    return acknowledged + dead >= ENDINGS.length - (isWaiting ? 1 : 0);
  };
  // The first worker is stopped during the last job, and the second one would get any that returns.
  await workUntil(poll(`the jobs of ${queue.name} did not end`, areOthersDone));
  await workUntil(queue.idle(IDLE_OPTIONS));
  const { acknowledged, dead } = await queue.info();
  assert.equal(acknowledged + dead, ENDINGS.length, `a job of ${queue.name} was lost`);
}

/** Counts the handler calls of jobs with one attempt, however their runs end. */
export const start: Workload = async (soak) => {
  if (!hasQueues(soak, FEATURES.crashCount)) return undefined;
  const full = soak.kv.cluster.client.queue('always-full');
  await retryUntilDone(() => full.configure({ maxBytes: 1 }));
  return startRounds<Ending>(soak, NAME, INTERVAL_MS, (queue) => runRound(soak, queue, full));
};
