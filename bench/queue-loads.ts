import { randomUUID } from 'node:crypto';
import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, PublishOptions } from '../lib/client/client.ts';
import { Prng } from '../lib/sim/prng.ts';
import { type Contender, measureSlice, type Slice } from './slices.ts';

export const JOB_VALUE = Buffer.alloc(100, 'm');

/** `groups:N` spreads its jobs over the groups at random, so some of them must wait for a turn. */
const GROUP_COUNT = 1000;
const random = new Prng(1);

/** The options of the job with a sequence number, for each kind of load that has some. */
export const JOB_OPTIONS: Readonly<Record<string, (count: number) => PublishOptions>> = {
  // Every second job has a priority, and every fourth a unique key that no other job has.
  mixed: (count) => ({
    priority: count % 2 === 0 ? 1 + (count % 9) : 0,
    unique: count % 4 === 1 ? `key-${count}` : undefined,
  }),
  keyed: () => ({ key: randomUUID() }),
  groups: () => ({ group: `group-${Math.floor(random.between(0, GROUP_COUNT))}` }),
};

/** Returns the kinds of load whose options an older build rejects. */
export async function listRejectedLoads(client: Client): Promise<readonly string[]> {
  const [queue, rejected] = [client.queue('probe'), [] as string[]];
  for (const [kind, createOptions] of Object.entries(JOB_OPTIONS)) {
    await queue.publish(0, createOptions(1)).catch((error) => {
      if (error.code !== 'BAD_REQUEST') throw error;
      rejected.push(kind);
    });
  }
  await queue.delete();
  return rejected;
}

/** An empty queue of the system under test. */
export type BenchQueue = {
  /** Resolves when the cluster has confirmed one job. */
  publish(kind?: string): Promise<unknown>;
  /** Handles up to `limit` jobs at a time, and calls `onDone` after each acknowledgement. */
  consume(limit: number, onDone: () => void, onError: (reason: unknown) => void): Promise<void>;
  /** Stops consuming, and deletes the queue. */
  close(): Promise<void>;
};

export type QueueSystem = {
  readonly system: string;
  readonly pids: readonly (number | undefined)[];
  /** The kinds of load whose options the system lacks. */
  readonly rejectedLoads?: readonly string[];
  open(name: string): Promise<BenchQueue>;
};

const DRAIN_POLL_MS = 10;

export function openRaftmqQueue(client: Client, name: string): BenchQueue {
  const queue = client.queue(name);
  const stop = new AbortController();
  let count = 0;
  return {
    publish(kind = '') {
      count += 1;
      return queue.publish(JOB_VALUE, JOB_OPTIONS[kind]?.(count));
    },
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
 * `jobs:N` when it has been run and acknowledged. The kinds in `JOB_OPTIONS` are the latter with
 * options, which only raftmq uses.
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
    queue.publish(kind).then(kind === 'publish' ? onDone : undefined, onError);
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
