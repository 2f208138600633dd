import { setTimeout as sleep } from 'node:timers/promises';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { round3 } from '../lib/cli/bench/stats.ts';
import type { Client, PublishOptions } from '../lib/client/client.ts';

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
  open(name: string): Promise<BenchQueue>;
};

export type QueueSample = Record<'ops_per_s' | 'p50_ms' | 'p99_ms' | 'server_us', number>;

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
 * unique keys, which only raftmq uses. A third of `seconds` is added as a warm-up.
 */
export async function runQueueLoad(
  { pids }: QueueSystem,
  queue: BenchQueue,
  load: string,
  seconds: number,
): Promise<QueueSample> {
  const [kind, outstanding] = [load.split(':')[0], Number(load.split(':')[1])];
  const failure = new AbortController();
  const onError = (reason: unknown): void => failure.abort(reason);
  // Jobs end in about the order in which they started.
  const startedAt: number[] = [];
  let latencies: number[] = [];
  let isRunning = true;
  const start = (): void => {
    startedAt.push(performance.now());
    queue.publish(kind === 'mixed').then(kind === 'publish' ? onDone : undefined, onError);
  };
  const onDone = (): void => {
    latencies.push(performance.now() - (startedAt.shift() as number));
    if (isRunning) start();
  };
  const readCpu = (): number => pids.reduce((sum: number, pid) => sum + readCpuMicros(pid), 0);
  if (kind !== 'publish') await queue.consume(outstanding, onDone, onError);
  for (let i = 0; i < outstanding; i += 1) start();
  await sleep((seconds * 1000) / 3);
  latencies = [];
  const before = { at: performance.now(), cpu: readCpu() };
  await sleep(seconds * 1000);
  const [elapsedMs, cpu] = [performance.now() - before.at, readCpu() - before.cpu];
  const sorted = Float64Array.from(latencies).sort();
  isRunning = false;
  while (startedAt.length > 0 && !failure.signal.aborted) await sleep(DRAIN_POLL_MS);
  failure.signal.throwIfAborted();
  await queue.close();
  const percentile = (share: number): number =>
    round3(sorted[Math.floor(sorted.length * share)] ?? Number.NaN);
  return {
    ops_per_s: Math.round((sorted.length * 1000) / elapsedMs),
    p50_ms: percentile(0.5),
    p99_ms: percentile(0.99),
    server_us: Math.round(cpu / sorted.length),
  };
}
