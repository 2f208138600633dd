import { GCProfiler, type GCProfilerResult } from 'node:v8';
import { Histogram } from '../../../util/metrics.ts';

/** The sampling interval. It is long so that an idle node rarely wakes up. */
const SAMPLE_INTERVAL_MS = 200;

/** The GC profile is read after this many samples. Until then, V8 retains 3 KB per collection. */
const SAMPLES_PER_GC_PROFILE = 5;

/** The values of the `kind` label, and the V8 collection types that each covers. */
const GC_TYPES = {
  minor: ['Scavenge', 'MinorMarkCompact', 'MinorMarkSweep'],
  major: ['MarkSweepCompact'],
  incremental: ['IncrementalMarking'],
  weakcb: ['ProcessWeakCallbacks'],
} as const;
type GcKind = keyof typeof GC_TYPES;
const GC_KINDS = Object.keys(GC_TYPES) as readonly GcKind[];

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
    // A PerformanceObserver costs about 0.2 ms per collection, whereas the profiler is nearly free.
    let profiler = new GCProfiler();
    profiler.start();
    let samples = 0;
    let due = performance.now() + SAMPLE_INTERVAL_MS;
    const timer = setInterval(() => {
      const now = performance.now();
      this.delays.add(Math.max(0, now - due));
      this.#activeSeconds[0] = performance.eventLoopUtilization().active / 1000;
      this.#sampledAt[0] = monotonicSeconds();
      due = now + SAMPLE_INTERVAL_MS;
      samples += 1;
      if (samples % SAMPLES_PER_GC_PROFILE !== 0) return;
      this.#recordCollections(profiler.stop());
      profiler = new GCProfiler();
      profiler.start();
    }, SAMPLE_INTERVAL_MS).unref();
    return () => {
      clearInterval(timer);
      profiler.stop();
    };
  }

  #recordCollections({ statistics }: GCProfilerResult): void {
    for (const { gcType, cost } of statistics) {
      const kind = GC_KINDS.find((candidate) =>
        (GC_TYPES[candidate] as readonly string[]).includes(gcType),
      );
      this.collections.get(kind ?? 'minor')?.add(cost / 1000);
    }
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
