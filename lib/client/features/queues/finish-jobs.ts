/** The first step of `node.stop` and `client.close` (docs/embedded-nodes.md#stopping). */
import { onAbort } from '../../common/abort.ts';
import type { JobScope } from '../../common/closure.ts';
import { RaftmqError } from '../../common/error.ts';
import type { MembersResult } from '../../common/operations.ts';
import type { RequestOptions } from '../../common/request.ts';
import { sleep, TIMER_MS_MAX } from '../../time/clock.ts';
import { listQueues, Queue } from './queue.ts';
import type { Queues } from './queues.ts';
import { ABORT_WAIT_MS } from './worker.ts';

/** Replicas that stop together get this long to receive their signal and stop taking jobs. */
const SIGNAL_SPREAD_MS = 1000;
/** A read that outlasts an election means that there is no majority left to keep. */
const READ_TIMEOUT_MS = 3000;
const POLL_MS = 100;

type Run = { readonly queue: Queue; readonly id: number; readonly startedAt: number | undefined };
type ReadOptions = RequestOptions & { readonly signal: AbortSignal };

/**
 * Closes the workers of a client, and waits for their jobs. With `all`, it also waits for those on other
 * replicas, whose acknowledgements may need this node's vote. It ends early if the client closes.
 */
export async function finishJobs(queues: Queues, waitMs: number, scope: JobScope): Promise<void> {
  if (queues.closed.aborted) return;
  const ended = new AbortController();
  const stopListening = onAbort(queues.closed, () => ended.abort());
  // The jobs that other replicas abort at the same deadline need a majority to return to their queues.
  const limitMs = Math.min(waitMs + ABORT_WAIT_MS, TIMER_MS_MAX);
  const options = { timeoutMs: READ_TIMEOUT_MS, signal: ended.signal };
  const others =
    scope === 'all' &&
    waitForRuns(queues, options).catch((error: unknown) => {
      if (!(error instanceof RaftmqError)) throw error;
    });
  try {
    await Promise.race([
      Promise.all([queues.closeConsumers(waitMs), others]),
      sleep(queues.environment.clock, limitMs, ended.signal),
    ]);
  } finally {
    stopListening();
    ended.abort();
  }
}

/** Later jobs are not awaited, because replicas that keep running would start them forever. */
async function waitForRuns(queues: Queues, options: ReadOptions): Promise<void> {
  const { clock } = queues.environment;
  const { members } = (await queues.calls.call('members', {}, options)) as MembersResult;
  // The last replica has no majority, and must not wait for one unless a job is running.
  const local = { ...options, read: 'stale' } as const;
  if (members.length === 1 || (await listQueues(queues, local)).length === 0) return;
  await sleep(clock, SIGNAL_SPREAD_MS, options.signal);
  for (const { queue, id, startedAt } of await listRuns(queues, local)) {
    for (;;) {
      const job = await queue.get(id, options);
      if (job?.state !== 'running' || job.startedAt !== startedAt) break;
      await sleep(clock, POLL_MS, options.signal);
    }
  }
}

async function listRuns(queues: Queues, options: ReadOptions): Promise<readonly Run[]> {
  const runs: Run[] = [];
  for (const { name, running } of await listQueues(queues, options)) {
    if (running === 0) continue;
    const [queue, end] = [new Queue(queues, name), runs.length + running];
    for await (const { id, startedAt } of queue.list({ state: 'running', ...options })) {
      // The oldest come first, so the rest have started since they were counted.
      if (runs.push({ queue, id, startedAt }) === end) break;
    }
  }
  return runs;
}
