import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, PublishOptions } from '../lib/client/client.ts';
import { type Contender, measureSlice, type Slice } from './slices.ts';

export const JOB_VALUE = Buffer.alloc(100, 'm');

/** An empty queue of the system under test. */
export type BenchQueue = {
  /** Resolves when the cluster has confirmed one job. */
  publish(isMixed?: boolean): Promise<unknown>;
  /** Handles up to `limit` jobs at a time, and calls `onDone` after each acknowledgement. */
  consume(limit: number, onDone: () => void, onError: (reason: unknown) => void): Promise<void>;
  /** Stops consuming, and deletes the queue. */
  close(): Promise<void>;
};

export type QueueSystem = {
  readonly system: string;
  readonly pids: readonly (number | undefined)[];
  /** Set for an older build of raftmq that rejects the options of `mixed:N`. */
  readonly rejectsMixed?: boolean;
  open(name: string): Promise<BenchQueue>;
};

const DRAIN_POLL_MS = 10;

export function openRaftmqQueue(client: Client, name: string): BenchQueue {
  const queue = client.queue(name);
  const stop = new AbortController();
  let count = 0;
  /** Every second job has a priority, and every fourth a unique key that no other job has. */
  const nextOptions = (): PublishOptions => {
    count += 1;
    const priority = count % 2 === 0 ? 1 + (count % 9) : 0;
    return { priority, unique: count % 4 === 1 ? `key-${count}` : undefined };
  };
  return {
    publish: (isMixed) =>
      isMixed ? queue.publish(JOB_VALUE, nextOptions()) : queue.publish(JOB_VALUE),
    async consume(concurrency, onDone, onError) {
      queue.jobs({ concurrency, signal: stop.signal }).subscribe({
        next: (job) => void job.ack().then(onDone, onError),
        error: onError,
      });
    },
    async close() {
      stop.abort();
      await queue.delete();
    },
  };
}

/**
 * Keeps a number of jobs outstanding. With `publish:N` a job ends when it is confirmed, and with
 * `jobs:N` when it has been run and acknowledged. `mixed:N` is the latter with priorities and
 * unique keys, which only raftmq uses.
 */
export async function openQueueLoad(
  { system, pids, open }: QueueSystem,
  load: string,
): Promise<Contender & Pick<BenchQueue, 'close'>> {
  const [kind, outstanding] = [load.split(':')[0], Number(load.split(':')[1])];
  const queue = await open(load);
  const failure = new AbortController();
  const onError = (reason: unknown): void => failure.abort(reason);
  // Jobs end in about the order in which they started.
  const startedAt: number[] = [];
  const latencies = createHistogram();
  let isRunning = false;
  const start = (): void => {
    startedAt.push(performance.now());
    queue.publish(kind === 'mixed').then(kind === 'publish' ? onDone : undefined, onError);
  };
  const onDone = (): void => {
    const elapsedMs = performance.now() - (startedAt.shift() as number);
    latencies.record(Math.max(1, Math.round(elapsedMs * 1000)));
    if (isRunning) start();
  };
  if (kind !== 'publish') await queue.consume(outstanding, onDone, onError);
  const runSlice = async (seconds: number): Promise<Slice> => {
    isRunning = true;
    for (let i = 0; i < outstanding; i += 1) start();
    const slice = await measureSlice(latencies, pids, seconds);
    isRunning = false;
    while (startedAt.length > 0 && !failure.signal.aborted) await sleep(DRAIN_POLL_MS);
    failure.signal.throwIfAborted();
    return slice;
  };
  return { system, runSlice, close: () => queue.close() };
}
