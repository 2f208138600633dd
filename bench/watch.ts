/**
 * `npm run bench:watch`: measures the cost and the delivery latency of a watch under write load. It
 * fails unless every change is delivered exactly once and in order.
 */

import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import { BenchError } from '../lib/cli/bench/errors.ts';
import type { Harness } from '../lib/cli/bench/harness.ts';
import { warmUp } from '../lib/cli/bench/measure.ts';
import { operationsPerSecond } from '../lib/cli/bench/stats.ts';
import { createTable } from '../lib/cli/bench/table.ts';
import { BENCH } from '../lib/cli/options.ts';
import { type Client, connect } from '../lib/client/client.ts';
import { runStandalone } from './standalone.ts';

/** Latency is measured with probe puts, which this process sends at a fixed interval. */
const PROBE_INTERVAL_MS = 10;
const PROBE_PREFIX = 'probe/';
const WARM_UP_MS = 1000;
/** How long the watch may take to deliver the remaining changes after the load stops. */
const CATCH_UP_TIMEOUT_MS = 20_000;

const PUTS = { workload: { op: 'put' } } as const;

const TABLE = createTable(
  'outstanding',
  'unwatched_per_s',
  'puts_per_s',
  'changes_per_s',
  'acknowledged_p50_ms',
  'acknowledged_p99_ms',
  'delivered_p50_ms',
  'delivered_p99_ms',
  'behind_ms',
);

async function measureLevel(
  harness: Harness,
  cluster: RaftmqCluster,
  client: Client,
  concurrency: number,
  prefix: string,
) {
  const measureMs = harness.options.seconds * 1000;
  const job = { ...PUTS, concurrency, timing: { warmUpMs: WARM_UP_MS, measureMs } };
  // Probes slow down the load too, so the baseline sends them at the same rate.
  const baselineProbes = setInterval(
    () => void client.put(`${PROBE_PREFIX}0`, 1),
    PROBE_INTERVAL_MS,
  );
  const baseline = await harness.runLoad(cluster, job).finally(() => clearInterval(baselineProbes));
  const watch = new WatchProbe(client, prefix);
  await watch.ready;
  const probes = setInterval(() => watch.probe(), PROBE_INTERVAL_MS);
  const measureChangeRate = async (): Promise<number> => {
    await sleep(WARM_UP_MS * 2);
    const [before, from] = [watch.count, performance.now()];
    await sleep(measureMs - WARM_UP_MS);
    return ((watch.count - before) / (performance.now() - from)) * 1000;
  };
  const both = Promise.all([harness.runLoad(cluster, job), measureChangeRate()]);
  const [report, changesPerSecond] = await both.finally(() => clearInterval(probes));
  const behindMs = await watch.finish();
  const { acknowledged, delivered } = watch;
  return {
    outstanding: concurrency,
    library: harness.options.library !== undefined,
    unwatched_per_s: operationsPerSecond(baseline),
    puts_per_s: operationsPerSecond(report),
    changes_per_s: Math.round(changesPerSecond),
    // Time from sending a probe to its reply (acknowledged) and to its watch event (delivered).
    acknowledged_p50_ms: acknowledged.percentile(50) / 1000,
    acknowledged_p99_ms: acknowledged.percentile(99) / 1000,
    delivered_p50_ms: delivered.percentile(50) / 1000,
    delivered_p99_ms: delivered.percentile(99) / 1000,
    // Time that the watch needed to catch up after the load stopped.
    behind_ms: Math.round(behindMs),
  };
}

/** Consumes a watch, checks its order, and records the latencies of probe puts in µs. */
class WatchProbe {
  count = 0;
  readonly acknowledged = createHistogram();
  readonly delivered = createHistogram();
  readonly ready: Promise<number>;
  readonly #client: Client;
  readonly #prefix: string;
  readonly #sentAt = new Map<string, number>();
  readonly #reading: Promise<void>;
  readonly #puts: Promise<void>[] = [];
  readonly #stop = new AbortController();
  #lastRev = 0;

  constructor(client: Client, prefix: string) {
    this.#client = client;
    this.#prefix = prefix;
    const watch = client.watch({ prefix, signal: this.#stop.signal });
    this.ready = watch.ready;
    this.#reading = this.#read(watch);
    this.#reading.catch(() => {}); // `finish` rethrows the error.
  }

  async #read(watch: AsyncIterable<{ readonly rev: number; readonly key: string }>): Promise<void> {
    for await (const { rev, key } of watch) {
      if (
        rev <= this.#lastRev ||
        (this.#prefix === '' && this.#lastRev > 0 && rev !== this.#lastRev + 1)
      )
        throw new BenchError(
          `watch out of sequence: received rev ${rev} after rev ${this.#lastRev}`,
        );
      this.#lastRev = rev;
      this.count += 1;
      const sentAt = this.#sentAt.get(key);
      if (sentAt !== undefined)
        this.delivered.record(Math.ceil((performance.now() - sentAt) * 1000));
    }
  }

  probe(): void {
    const key = `${this.#prefix}${PROBE_PREFIX}${this.#sentAt.size + 1}`;
    const sentAt = performance.now();
    this.#sentAt.set(key, sentAt);
    const put = this.#client.put(key, 1).then(() => {
      this.acknowledged.record(Math.ceil((performance.now() - sentAt) * 1000));
    });
    this.#puts.push(put);
  }

  /** Waits for the watch to deliver all changes, closes it, and returns the catch-up time in ms. */
  async finish(): Promise<number> {
    await Promise.all(this.#puts);
    const endedAt = performance.now();
    const { rev } = await this.#client.put(`${this.#prefix}${PROBE_PREFIX}end`, 1);
    while (this.#lastRev < rev) {
      if (performance.now() - endedAt > CATCH_UP_TIMEOUT_MS)
        throw new BenchError(
          `the watch did not catch up: it is at rev ${this.#lastRev}, expected ${rev}`,
        );
      await Promise.race([this.#reading, sleep(1)]);
    }
    const behindMs = performance.now() - endedAt;
    this.#stop.abort();
    await this.#reading;
    return behindMs;
  }
}

await runStandalone(
  {
    measures: 'put throughput with and without a watch, and the latency of watch events',
    options: {
      ...BENCH,
      prefix: [
        'P',
        'watch only this prefix; the load writes keys under bench/ (default: all keys)',
      ],
    },
  },
  async (harness, { prefix = '' }) => {
    const cluster = await harness.startCluster('data');
    await cluster.waitUntilWritable();
    const endpoints = cluster.addresses.map(({ client }) => client);
    const client = harness.use(connect({ endpoints }));
    await warmUp(harness, cluster, PUTS);
    harness.printInfo(TABLE.header);
    for (const concurrency of harness.options.outstanding) {
      const result = await measureLevel(harness, cluster, client, concurrency, prefix);
      harness.printResult(result, TABLE.row(result));
    }
    return true;
  },
);
