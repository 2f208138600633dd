/** The rows of the scale benchmark for TTLs, watches, updates and shared signals. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError } from '../lib/cli/bench/errors.ts';
import { type Client, connect, type Watch } from '../lib/client/client.ts';

/** One situation whose cost must not grow faster than its size. */
export type ScaleRow = {
  readonly name: string;
  readonly size: number;
  /** Node settings in addition to the defaults. */
  readonly settings?: object;
  /**
   * Runs the situation on a new cluster, and describes the measurement.
   * @param countRequests Returns the number of requests that the nodes have received.
   */
  run(
    endpoints: readonly string[],
    size: number,
    countRequests: () => Promise<number>,
  ): Promise<string>;
};

type Measure = (
  client: Client,
  size: number,
  countRequests: () => Promise<number>,
) => Promise<string>;

const HOUR_MS = 3_600_000;
const REWRITTEN_KEYS = 100;
const CONCURRENCY = 1000;
const LATENCY_SAMPLES = 41;
const IDLE_SECONDS = 3;

export const CLIENT_ROWS: readonly ScaleRow[] = [
  createRow('ttl rewrites of 100 keys', 100_000, measureRewrites),
  createRow('ttl keys', 1_000_000, measureTtlKeys),
  createRow('watches in one client', 10_000, measureWatches),
  createRow('updates of one key', 300, measureUpdates),
  createRow('requests with one signal', 10_000, measureSharedSignal),
];

function createRow(name: string, size: number, measure: Measure): ScaleRow {
  const run: ScaleRow['run'] = async (endpoints, size, countRequests) => {
    await using client = connect({ endpoints, timeoutMs: 60_000 });
    return await measure(client, size, countRequests);
  };
  return { name, size, run };
}

/** Runs `task` for each number below `count`, and returns the elapsed time in milliseconds. */
async function time(count: number, concurrency: number, task: (n: number) => Promise<unknown>) {
  const startMs = performance.now();
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return performance.now() - startMs;
}

function formatTotal(ms: number, count: number): string {
  return `${ms.toFixed(0)} ms (${((ms * 1000) / count).toFixed(0)} µs each)`;
}

async function measureRewrites(client: Client, size: number): Promise<string> {
  const put = (n: number) => client.put(`ttl/${n % REWRITTEN_KEYS}`, n, { ttlMs: HOUR_MS });
  const ms = await time(size, REWRITTEN_KEYS, put);
  return `${formatTotal(ms, size)}, ${(await client.listLeases()).length} leases`;
}

async function measureTtlKeys(client: Client, size: number): Promise<string> {
  const ms = await time(size, CONCURRENCY, (n) => client.put(`ttl/${n}`, n, { ttlMs: HOUR_MS }));
  const count = await client.count('ttl/');
  if (count !== size) throw new BenchError(`expected ${size} keys with a TTL, but found ${count}`);
  return `${formatTotal(ms, size)}, ${(await client.listLeases()).length} leases`;
}

async function measureWatches(
  client: Client,
  size: number,
  countRequests: () => Promise<number>,
): Promise<string> {
  const keyAt = (n: number): string => `rooms/${n}/state`;
  const watches: Watch[] = [];
  const open = (n: number): Promise<number> => {
    watches[n] = client.watch({ key: keyAt(n) });
    return watches[n].ready;
  };
  /** Returns the median time from the start of a write to its delivery. */
  const measureLatency = async (): Promise<string> => {
    await sleep(2000);
    const samples: number[] = [];
    for (let i = 0; i < LATENCY_SAMPLES; i += 1) {
      const n = Math.floor((i * watches.length) / LATENCY_SAMPLES);
      samples.push(
        await time(1, 1, () => Promise.all([client.put(keyAt(n), i), watches[n]?.next()])),
      );
      await sleep(20);
    }
    return (samples.sort((a, b) => a - b)[LATENCY_SAMPLES >> 1] as number).toFixed(1);
  };
  await open(0);
  const withOne = await measureLatency();
  const openMs = await time(size - 1, size, (n) => open(n + 1));
  const withAll = await measureLatency();
  const before = await countRequests();
  await sleep(IDLE_SECONDS * 1000);
  const idleRate = ((await countRequests()) - before) / IDLE_SECONDS;
  return (
    `opened in ${formatTotal(openMs, size)}, write to delivery ${withAll} ms ` +
    `(${withOne} ms with one watch), ${idleRate.toFixed(1)} requests/s when idle`
  );
}

async function measureUpdates(client: Client, size: number): Promise<string> {
  let attempts = 0;
  const add = (count = 0): number => {
    attempts += 1;
    return count + 1;
  };
  const ms = await time(size, size, () => client.update('counter', add));
  const { value } = await client.get('counter');
  if (value !== size) throw new BenchError(`${size} updates counted to ${value}`);
  return `${formatTotal(ms, size)}, ${attempts} attempts`;
}

async function measureSharedSignal(client: Client, size: number): Promise<string> {
  const { signal } = new AbortController();
  let warnings = 0;
  const countWarning = (): void => {
    warnings += 1;
  };
  process.on('warning', countWarning);
  const ms = await time(size, size, (n) => client.put(`rows/${n}`, n, { signal }));
  process.off('warning', countWarning);
  return `${formatTotal(ms, size)}, ${warnings} warnings`;
}
