/** The frame of the workloads that repeat a short scenario. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Queue } from '../../../../lib/client/client.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Audit, Soak } from '../context.ts';
import type { StepOptions } from '../load.ts';

const POLL_INTERVAL_MS = 100;
const POLLS_MAX = 400;
/** `idle` gives up before the harness reports its step as stuck. */
export const IDLE_OPTIONS = { timeoutMs: POLLS_MAX * POLL_INTERVAL_MS } as const;

/** Polls until `isDone`. Only replies count, so an outage does not use up the wait. */
export async function poll(failure: string, isDone: () => Promise<boolean>): Promise<void> {
  for (let polls = 0; !(await isDone()); polls += 1) {
    assert.ok(polls < POLLS_MAX, failure);
    await sleep(POLL_INTERVAL_MS);
  }
}

/** Waits for something that a worker of `queue` does. An outage ends the wait with its error. */
export function waitFor(queue: Queue, event: string, hasHappened: () => boolean): Promise<void> {
  return poll(`${queue.name}: timed out waiting for ${event}`, async () => {
    if (!hasHappened()) await queue.info();
    return hasHappened();
  });
}

/** Checks that a queue has finished all its jobs, and has no dead letters. */
export async function verifyFinished(queue: Queue): Promise<void> {
  const { ready, running, delayed, dead, suspects, bytes, published, acknowledged } =
    await queue.info();
  assert.deepEqual(
    { name: queue.name, ready, running, delayed, dead, suspects, bytes, acknowledged },
    {
      name: queue.name,
      ready: 0,
      running: 0,
      delayed: 0,
      dead: 0,
      suspects: 0,
      bytes: 0,
      acknowledged: published,
    },
  );
}

/**
 * Repeats `run` every `intervalMs`. Each round has a new queue, because a write of an interrupted
 * round may take effect later. The audit deletes the queues of such rounds.
 */
export function startRounds<Value>(
  { kv, load, jobCounts }: Soak,
  name: string,
  intervalMs: number,
  run: (queue: Queue<Value>) => Promise<void>,
  options?: StepOptions,
): Audit {
  const { client } = kv.cluster;
  let started = 0;
  const runRound = async (): Promise<void> => {
    const queue = client.queue<Value>(`${name}/${started++}`);
    await run(queue);
    await queue.delete();
    jobCounts.rounds[name] = (jobCounts.rounds[name] ?? 0) + 1;
  };
  load.every(`rounds of ${name}`, intervalMs, runRound, options);
  return async () => {
    // A run must not pass because it was too short for a round, or because each one timed out.
    if (!jobCounts.rounds[name]) await retryUntilDone(runRound);
    for (const queue of await retryUntilDone(() => client.queues())) {
      if (queue.name.startsWith(`${name}/`))
        await retryUntilDone(() => client.queue(queue.name).delete());
    }
  };
}
