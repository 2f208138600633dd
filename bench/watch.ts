import { setTimeout as pause } from 'node:timers/promises';
import { build } from 'hdr-histogram-js';
import type { RaftmqCluster } from '../lib/cli/bench/cluster.ts';
import type { Report } from '../lib/cli/bench/driver-main.ts';
import { type Frame, program } from '../lib/cli/bench/harness.ts';
import { tableOf, warmUp } from '../lib/cli/bench/measure.ts';
import { BenchFault } from '../lib/cli/bench/work-directory.ts';
import { BENCH } from '../lib/cli/options.ts';
import { type Client, connect } from '../lib/client/client.ts';

/** Puts of this process, whose way is timed: one every so many ms. */
const PROBE_MS = 10;
const PROBE_PREFIX = 'probe/';
const WARM_UP_MS = 1000;
/** Longest that a watch may take to have everything when the load has ended. */
const CATCH_UP_MS = 20_000;

const PUTS = { workload: { op: 'put' } } as const;

const TABLE = tableOf(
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
  frame: Frame,
  cluster: RaftmqCluster,
  client: Client,
  outstanding: number,
  prefix: string,
) {
  const measureMs = frame.options.seconds * 1000;
  const job = { ...PUTS, outstanding, timed: { warmUpMs: WARM_UP_MS, measureMs } };
  // a put now and then costs the others something, too, so there are as many without the watch
  const others = setInterval(() => void client.put(`${PROBE_PREFIX}0`, 1), PROBE_MS);
  const alone = await frame.load(cluster, job).finally(() => clearInterval(others));
  const watching = new Watching(client, prefix);
  await watching.ready;
  const prober = setInterval(() => watching.probe(), PROBE_MS);
  const counted = async (): Promise<number> => {
    await pause(WARM_UP_MS * 2);
    const [before, from] = [watching.count, performance.now()];
    await pause(measureMs - WARM_UP_MS);
    return ((watching.count - before) / (performance.now() - from)) * 1000;
  };
  const both = Promise.all([frame.load(cluster, job), counted()]);
  const [report, changesPerS] = await both.finally(() => clearInterval(prober));
  const behindMs = await watching.end();
  const { acknowledged, delivered } = watching;
  return {
    outstanding,
    library: frame.options.library !== undefined,
    unwatched_per_s: putsPerS(alone),
    puts_per_s: putsPerS(report),
    changes_per_s: Math.round(changesPerS),
    // from the call of a put to its reply, and to the watch in the same process
    acknowledged_p50_ms: acknowledged.getValueAtPercentile(50) / 1000,
    acknowledged_p99_ms: acknowledged.getValueAtPercentile(99) / 1000,
    delivered_p50_ms: delivered.getValueAtPercentile(50) / 1000,
    delivered_p99_ms: delivered.getValueAtPercentile(99) / 1000,
    // after the end of the load, until the watch has everything
    behind_ms: Math.round(behindMs),
  };
}

function putsPerS({ operations, elapsedMs }: Report): number {
  return Math.round((operations / elapsedMs) * 1000);
}

/** A watch, and the puts whose way to it is timed, in µs. */
class Watching {
  count = 0;
  readonly acknowledged = build();
  readonly delivered = build();
  readonly ready: Promise<number>;
  readonly #client: Client;
  readonly #prefix: string;
  readonly #sentAt = new Map<string, number>();
  readonly #reading: Promise<void>;
  readonly #puts: Promise<void>[] = [];
  readonly #stop = new AbortController();
  #last = 0;

  constructor(client: Client, prefix: string) {
    this.#client = client;
    this.#prefix = prefix;
    const watch = client.watch({ prefix, signal: this.#stop.signal });
    this.ready = watch.ready;
    this.#reading = this.#read(watch);
    this.#reading.catch(() => {}); // told in the end
  }

  async #read(watch: AsyncIterable<{ readonly rev: number; readonly key: string }>): Promise<void> {
    for await (const { rev, key } of watch) {
      if (rev <= this.#last || (this.#prefix === '' && this.#last > 0 && rev !== this.#last + 1))
        throw new BenchFault(`rev ${rev} came after rev ${this.#last}`);
      this.#last = rev;
      this.count += 1;
      const sentAt = this.#sentAt.get(key);
      if (sentAt !== undefined) this.delivered.recordValue((performance.now() - sentAt) * 1000);
    }
  }

  probe(): void {
    const key = `${this.#prefix}${PROBE_PREFIX}${this.#sentAt.size + 1}`;
    const sentAt = performance.now();
    this.#sentAt.set(key, sentAt);
    const put = this.#client.put(key, 1).then(() => {
      this.acknowledged.recordValue((performance.now() - sentAt) * 1000);
    });
    this.#puts.push(put);
  }

  /** @returns how long it took, in ms, until the watch had all that was written. */
  async end(): Promise<number> {
    await Promise.all(this.#puts);
    const endedAt = performance.now();
    const { rev } = await this.#client.put(`${this.#prefix}${PROBE_PREFIX}end`, 1);
    while (this.#last < rev) {
      if (performance.now() - endedAt > CATCH_UP_MS)
        throw new BenchFault(`the watch is at rev ${this.#last}, and not at ${rev}`);
      await Promise.race([this.#reading, pause(1)]);
    }
    const behindMs = performance.now() - endedAt;
    this.#stop.abort();
    await this.#reading;
    return behindMs;
  }
}

/** `npm run bench:watch`: every change must come once and in order, or it fails. */
await program(
  {
    measures: 'puts without and with a watch, how many changes it follows, and how late they are',
    options: {
      ...BENCH,
      prefix: ['P', 'watch these keys only; those of the load start with bench/ (all)'],
    },
  },
  async (frame, { prefix = '' }) => {
    const cluster = await frame.start('data');
    await cluster.ready();
    const endpoints = cluster.addresses.map(({ client }) => client);
    const client = frame.keep(connect({ endpoints }));
    await warmUp(frame, cluster, PUTS);
    frame.say(TABLE.head);
    for (const outstanding of frame.options.outstanding) {
      const level = await measureLevel(frame, cluster, client, outstanding, prefix);
      frame.figures(level, TABLE.row(level));
    }
    return true;
  },
);
