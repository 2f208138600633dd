/**
 * Loads for one worker with concurrency N and an empty handler:
 *
 * - `jobs:N`: N producers each publish a job, and wait until a handler has run.
 * - `keyed:N` and `groups:N`: the same, and each job has a key of its own, or one of 1,000 groups.
 * - `results:N`: one producer publishes N jobs at once, and waits for all their results.
 * - `drain:N`: the worker empties a backlog. The time to publish it is not measured.
 * - `ordered:N`: the same, with the jobs in N × N groups.
 * - `prefetch:N`: the same, and the worker takes jobs ahead.
 *
 * The percentiles are those of the time from one call of the handler to the next.
 */

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { readCpuMicros } from '../lib/cli/bench/host-info.ts';
import { round3 } from '../lib/cli/bench/stats.ts';
import type { PublishOptions } from '../lib/client/features/queues/types.ts';
import { JOB_OPTIONS } from './queue-loads.ts';
import { measureSlice, type Slice } from './slices.ts';

type WorkerOptions = { readonly concurrency: number; readonly prefetch?: number };

/** A queue of the system under test. It is empty before and after each load. */
export type WorkerSystem = {
  /** The processes whose CPU time counts. */
  readonly pids: readonly (number | undefined)[];
  publish(options?: PublishOptions): Promise<unknown>;
  /** Publishes a job, and waits for its result. The queue must keep results. */
  call(): Promise<unknown>;
  work(handler: () => void, options: WorkerOptions): { close(): Promise<void> };
};

const BACKLOG = 1500;
const PREFETCH = 32;

let sequenceNumber = 0;

export function runWorkerLoad(system: WorkerSystem, load: string, seconds: number): Promise<Slice> {
  const [kind, concurrency] = [load.split(':')[0], Number(load.split(':')[1])];
  if (kind === 'jobs') return measureJobs(system, concurrency, seconds);
  const createOptions = JOB_OPTIONS[kind ?? ''];
  if (createOptions) {
    const publish = (): Promise<unknown> => system.publish(createOptions(++sequenceNumber));
    return measureJobs({ ...system, publish }, concurrency, seconds);
  }
  if (kind === 'results') return measureResults(system, concurrency, seconds);
  if (kind === 'ordered') {
    const publish = (): Promise<unknown> =>
      system.publish({ group: `group-${++sequenceNumber % concurrency ** 2}` });
    return measureDrains({ ...system, publish }, { concurrency }, seconds);
  }
  const options = { concurrency, ...(kind === 'prefetch' && { prefetch: PREFETCH }) };
  return measureDrains(system, options, seconds);
}

/** Returns a function that records the time since its previous call, in µs. */
function recordIntervals(intervals: RecordableHistogram): () => void {
  let previousAt: number | undefined;
  return () => {
    const now = performance.now();
    if (previousAt) intervals.record(Math.max(1, Math.round((now - previousAt) * 1000)));
    previousAt = now;
  };
}

async function measureJobs(
  { pids, publish, work }: WorkerSystem,
  concurrency: number,
  seconds: number,
): Promise<Slice> {
  const intervals = createHistogram();
  const record = recordIntervals(intervals);
  const waiters: (() => void)[] = [];
  const handler = (): void => {
    record();
    waiters.shift()?.();
  };
  const worker = work(handler, { concurrency });
  const runJob = (): Promise<unknown> =>
    Promise.all([new Promise<void>((resolve) => waiters.push(resolve)), publish()]);
  // The first job waits for the worker to connect.
  await runJob();
  let isRunning = true;
  const producers = Array.from({ length: concurrency }, async () => {
    while (isRunning) await runJob();
  });
  const slice = await measureSlice(intervals, pids, seconds);
  isRunning = false;
  await Promise.all(producers);
  await worker.close();
  return slice;
}

async function measureResults(
  { pids, call, work }: WorkerSystem,
  concurrency: number,
  seconds: number,
): Promise<Slice> {
  const intervals = createHistogram();
  const worker = work(recordIntervals(intervals), { concurrency });
  await call();
  let isRunning = true;
  const produce = async (): Promise<void> => {
    while (isRunning) await Promise.all(Array.from({ length: concurrency }, call));
  };
  const producing = produce();
  const slice = await measureSlice(intervals, pids, seconds);
  isRunning = false;
  await producing;
  await worker.close();
  return slice;
}

/** Fills and drains the queue until `seconds` have passed, and at least once. */
async function measureDrains(
  { pids, publish, work }: WorkerSystem,
  options: WorkerOptions,
  seconds: number,
): Promise<Slice> {
  const intervals = createHistogram();
  const readCpu = (): number => pids.reduce((sum: number, pid) => sum + readCpuMicros(pid), 0);
  const deadline = performance.now() + seconds * 1000;
  let [elapsedMs, cpuMicros] = [0, 0];
  do {
    await Promise.all(Array.from({ length: BACKLOG }, () => publish()));
    const record = recordIntervals(intervals);
    const cpuBefore = readCpu();
    let [count, firstAt] = [0, 0];
    let onDrained = (): void => {};
    const worker = work(() => {
      record();
      count += 1;
      if (count === 1) firstAt = performance.now();
      if (count === BACKLOG) onDrained();
    }, options);
    await new Promise<void>((resolve) => {
      onDrained = resolve;
    });
    elapsedMs += performance.now() - firstAt;
    await worker.close();
    cpuMicros += readCpu() - cpuBefore;
  } while (performance.now() < deadline);
  return {
    ops_per_s: Math.round((intervals.count * 1000) / elapsedMs),
    p50_ms: intervals.percentile(50) / 1000,
    p99_ms: intervals.percentile(99) / 1000,
    server_us: round3(cpuMicros / intervals.count),
  };
}
