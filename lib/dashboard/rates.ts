import type { NodeReport } from '../protocol/dashboard-events.ts';

/** Counts are aggregated into intervals of this length. */
const INTERVAL_MS = 2000;
const MAX_INTERVALS = 90;
/** The number of completed intervals that the current rate averages. */
const RECENT_INTERVALS = 3;

export type RateKind = 'writes' | 'reads' | 'syncs';
/** The histogram bucket counts of one interval. `at` is its start time divided by `INTERVAL_MS`. */
type Interval = { readonly at: number } & Record<RateKind, number[]>;

/** Computes recent rates and latency quantiles from the cumulative histograms in node reports. */
export class Rates {
  readonly #intervals: Interval[] = [];
  readonly #previousReports = new Map<number, NodeReport>();
  /** The upper bounds of the histogram buckets, in seconds. */
  #bounds: readonly number[] = [];

  record(node: number, report: NodeReport, now: number): void {
    const { run, work: histograms } = report;
    if (!histograms) return;
    const previous = this.#previousReports.get(node);
    this.#previousReports.set(node, report);
    // The counts start at zero in each process, so only reports of the same process are comparable.
    if (previous?.run !== run) return;
    this.#bounds = histograms.bounds;
    const interval = this.#intervalAt(now);
    for (const kind of ['writes', 'reads', 'syncs'] as const) {
      histograms[kind].forEach((count, i) => {
        interval[kind][i] = (interval[kind][i] ?? 0) + count - (previous.work?.[kind][i] ?? 0);
      });
    }
  }

  #intervalAt(now: number): Interval {
    const at = Math.floor(now / INTERVAL_MS);
    const last = this.#intervals.at(-1);
    if (last?.at === at) return last;
    const interval = { at, writes: [], reads: [], syncs: [] };
    this.#intervals.push(interval);
    if (this.#intervals.length > MAX_INTERVALS) this.#intervals.shift();
    return interval;
  }

  /** Returns the rate per second for each completed interval, oldest first. */
  series(kind: RateKind, now: number): readonly number[] {
    const end = Math.floor(now / INTERVAL_MS);
    const totals = new Map(this.#intervals.map((interval) => [interval.at, total(interval[kind])]));
    // The first interval began before the first report, so its counts are too low.
    const from = Math.max((this.#intervals[0]?.at ?? end) + 1, end - MAX_INTERVALS);
    return Array.from({ length: end - from }, (_, i) => {
      return ((totals.get(from + i) ?? 0) * 1000) / INTERVAL_MS;
    });
  }

  /** Returns the current rate per second, or null until the first interval is complete. */
  current(kind: RateKind, now: number): number | null {
    const last = this.series(kind, now).slice(-RECENT_INTERVALS);
    return last.length === 0 ? null : total(last) / last.length;
  }

  /** Returns a quantile of the recent latencies in ms, or null if there are no recent samples. */
  quantile(kind: RateKind, quantile: number, now: number): number | null {
    const since = Math.floor(now / INTERVAL_MS) - RECENT_INTERVALS - 2;
    const counts: number[] = [];
    for (const interval of this.#intervals.filter(({ at }) => at >= since)) {
      interval[kind].forEach((count, i) => {
        counts[i] = (counts[i] ?? 0) + count;
      });
    }
    let remaining = total(counts) * quantile;
    if (remaining === 0) return null;
    for (const [i, count] of counts.entries()) {
      const [from, to] = [this.#bounds[i - 1] ?? 0, this.#bounds[i]];
      if (to === undefined) return from * 1000;
      // Interpolate linearly within the bucket.
      if (remaining <= count) return (from + ((to - from) * remaining) / count) * 1000;
      remaining -= count;
    }
    return null;
  }
}

function total(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
