import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { Histogram } from '../../../util/metrics.ts';

/** The sampling interval. It is long so that an idle node rarely wakes up. */
const SAMPLE_INTERVAL_MS = 200;

/** The values of the `kind` label, and the number by which Node.js reports each. */
const GC_TYPES = {
  minor: constants.NODE_PERFORMANCE_GC_MINOR,
  major: constants.NODE_PERFORMANCE_GC_MAJOR,
  incremental: constants.NODE_PERFORMANCE_GC_INCREMENTAL,
  weakcb: constants.NODE_PERFORMANCE_GC_WEAKCB,
} as const;
type GcKind = keyof typeof GC_TYPES;
const GC_KINDS = Object.keys(GC_TYPES) as readonly GcKind[];

type GcEntry = PerformanceEntry & { readonly detail: { readonly kind: number } };

/** Event loop and garbage collection metrics for one thread. */
export class EventLoopMetrics {
  static readonly SLOTS = (1 + GC_KINDS.length) * Histogram.SLOTS + 2;
  /** How late the sampling timer fired. */
  readonly delays: Histogram;
  readonly collections: ReadonlyMap<GcKind, Histogram>;
  readonly #activeSeconds: Float64Array;
  readonly #sampledAt: Float64Array;

  constructor(allocate: (slots: number) => Float64Array) {
    this.delays = new Histogram(allocate(Histogram.SLOTS));
    this.collections = new Map(
      GC_KINDS.map((kind) => [kind, new Histogram(allocate(Histogram.SLOTS))]),
    );
    this.#activeSeconds = allocate(1);
    this.#sampledAt = allocate(1);
  }

  /** Starts sampling the calling thread, and returns a function that stops it. */
  monitor(): () => void {
    // V8's `GCProfiler` has to be replaced to be read, and a stopped one keeps recording until a full
    // collection frees it. A node with little garbage would accumulate hundreds of them.
    const observer = new PerformanceObserver((list) => {
      for (const { detail, duration } of list.getEntries() as GcEntry[]) {
        // The only other kind is the minor collection of `--minor-ms`.
        const kind = GC_KINDS.find((candidate) => GC_TYPES[candidate] === detail.kind);
        this.collections.get(kind ?? 'minor')?.add(duration);
      }
    });
    observer.observe({ type: 'gc' });
    let due = performance.now() + SAMPLE_INTERVAL_MS;
    const timer = setInterval(() => {
      const now = performance.now();
      this.delays.add(Math.max(0, now - due));
      this.#activeSeconds[0] = performance.eventLoopUtilization().active / 1000;
      this.#sampledAt[0] = monotonicSeconds();
      due = now + SAMPLE_INTERVAL_MS;
    }, SAMPLE_INTERVAL_MS).unref();
    return () => {
      clearInterval(timer);
      observer.disconnect();
    };
  }

  /** False if the thread does not exist or has not been sampled yet. */
  get isMonitored(): boolean {
    return this.delays.count > 0;
  }

  /** The time since the thread last ran its sampling timer. */
  get stalledSeconds(): number {
    return this.isMonitored ? monotonicSeconds() - (this.#sampledAt[0] as number) : 0;
  }

  get activeSeconds(): number {
    return this.#activeSeconds[0] as number;
  }
}

/** Returns a time that is comparable across threads, unlike `performance.now()`. */
function monotonicSeconds(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds + nanoseconds / 1e9;
}
