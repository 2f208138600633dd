import { createHistogram } from 'node:perf_hooks';
import { measureDiskMib, type ProcessUsage, readProcessAndChild } from './process-usage.ts';
import type { Target } from './target.ts';

/** The figures of one cluster over an interval. Those of single nodes are the highest of any node. */
export type Sample = {
  readonly ms: number;
  readonly operations: number;
  readonly failed: number;
  readonly elections: number;
  /** The sum over all nodes. */
  readonly cpuMs: number;
  readonly p99Ms: number;
  /** The upper bound of the histogram bucket with the longest event loop delay. */
  readonly delayMs: number;
  readonly memoryMib: number;
  readonly files: number;
  readonly threads: number;
  readonly diskMib: number;
};

const DELAY_BUCKET = /^raftmq_event_loop_delay_seconds_bucket\{.*?le="([^"]+)".*\} (\d+)$/gm;
const SCRAPE_TIMEOUT_MS = 1000;

/** The cumulative counts of event loop delays, by upper bound in ms, in ascending order. */
type DelayBuckets = ReadonlyMap<number, number>;
type Reading = ProcessUsage & { readonly diskMib: number; readonly delays: DelayBuckets };

export function parseDelays(metrics: string): DelayBuckets {
  const buckets = new Map<number, number>();
  for (const [, bound, count] of metrics.matchAll(DELAY_BUCKET)) {
    const ms = bound === '+Inf' ? Number.POSITIVE_INFINITY : Number(bound) * 1000;
    buckets.set(ms, (buckets.get(ms) ?? 0) + Number(count));
  }
  return buckets;
}

/** Returns the lowest bound that covers every delay between two readings. */
export function findLongestDelay(before: DelayBuckets, after: DelayBuckets): number {
  const added = [...after].map(([ms, count]) => [ms, count - (before.get(ms) ?? 0)] as const);
  const total = added.at(-1)?.[1] ?? 0;
  return total === 0 ? 0 : (added.find(([, count]) => count === total)?.[0] ?? 0);
}

/** Measures a cluster. Each sample covers the time since the previous one. */
export class Sampler {
  readonly #target: Target;
  readonly #latencies = createHistogram();
  #readingsByPid = new Map<number, Reading>();
  #totals = { at: performance.now(), completed: 0, failed: 0, elections: 0 };

  constructor(target: Target) {
    this.#target = target;
  }

  async sample(): Promise<Sample> {
    const { cluster, requests } = this.#target;
    const { completed, failed, latencies } = requests;
    const before = this.#totals;
    this.#totals = { at: performance.now(), completed, failed, elections: cluster.elections };
    const p99Ms = latencies.percentile(99) / 1000;
    this.#latencies.add(latencies);
    latencies.reset();
    const previous = this.#readingsByPid;
    const reads = cluster.members.flatMap((id) =>
      cluster.nodes.pids(id).map((pid) => this.#read(id, pid)),
    );
    const readings = (await Promise.all(reads)).flat();
    this.#readingsByPid = new Map(readings);
    const max = (figure: (reading: Reading, pid: number) => number): number =>
      Math.max(0, ...readings.map(([pid, reading]) => figure(reading, pid)));
    return {
      ms: this.#totals.at - before.at,
      operations: completed - before.completed,
      failed: failed - before.failed,
      elections: this.#totals.elections - before.elections,
      cpuMs: readings.reduce(
        (sum, [pid, now]) => sum + now.cpuMs - (previous.get(pid)?.cpuMs ?? 0),
        0,
      ),
      p99Ms,
      delayMs: max(({ delays }, pid) =>
        findLongestDelay(previous.get(pid)?.delays ?? new Map(), delays),
      ),
      memoryMib: max(({ memoryMib }) => memoryMib),
      files: max(({ files }) => files),
      threads: max(({ threads }) => threads),
      diskMib: max(({ diskMib }) => diskMib),
    };
  }

  /** Returns the p99 latency over all samples since the previous call. */
  takeP99Ms(): number {
    const p99Ms = this.#latencies.percentile(99) / 1000;
    this.#latencies.reset();
    return p99Ms;
  }

  async #read(id: number, pid: number): Promise<(readonly [pid: number, reading: Reading])[]> {
    const { nodes } = this.#target.cluster;
    const child = this.#target.children?.childOf(pid) ?? null;
    const usage = readProcessAndChild(pid, child);
    if (usage === null) return [];
    // This process uses the node of another one.
    if (this.#target.children && child === null) {
      return [[pid, { ...usage, diskMib: 0, delays: new Map() }]];
    }
    // The counters start again with each process of the node.
    const nodePid = child ?? pid;
    const previous = this.#readingsByPid.get(nodePid)?.delays ?? new Map();
    const signal = AbortSignal.timeout(SCRAPE_TIMEOUT_MS);
    // A node that is paused or starting does not reply, and its delays count in a later sample.
    const metrics = await fetch(`${nodes.address(id).http}/metrics`, { signal })
      .then((response) => response.text())
      .catch(() => '');
    const delays = parseDelays(metrics);
    const diskMib = await measureDiskMib(nodes.dataOf(id));
    return [[nodePid, { ...usage, diskMib, delays: delays.size > 0 ? delays : previous }]];
  }
}
