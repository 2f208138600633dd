import { GCProfiler, type GCProfilerResult } from 'node:v8';
import { Histogram } from '../../util/metrics.ts';

/** How often the event loop is looked at, in ms: seldom, so that a node with nothing to do sleeps. */
const SAMPLE_INTERVAL_MS = 200;

/** After so many looks garbage collections are counted: until then V8 keeps 3 KB of each. */
const SAMPLES_PER_GC_PROFILE = 5;

/** Kinds of collections, and what V8 calls them. */
const GC_TYPES = {
  minor: ['Scavenge', 'MinorMarkCompact', 'MinorMarkSweep'],
  major: ['MarkSweepCompact'],
  incremental: ['IncrementalMarking'],
  weakcb: ['ProcessWeakCallbacks'],
} as const;
type GcKind = keyof typeof GC_TYPES;
const KINDS = Object.keys(GC_TYPES) as readonly GcKind[];

/** How busy one thread is: its event loop, and its garbage. */
export class EventLoopMetrics {
  static readonly SLOTS = (1 + KINDS.length) * Histogram.SLOTS + 2;
  /** By how much timers were late. */
  readonly delays: Histogram;
  readonly collections: ReadonlyMap<GcKind, Histogram>;
  readonly #activeSeconds: Float64Array;
  readonly #sampledAt: Float64Array;

  constructor(allocate: (slots: number) => Float64Array) {
    this.delays = new Histogram(allocate(Histogram.SLOTS));
    this.collections = new Map(
      KINDS.map((kind) => [kind, new Histogram(allocate(Histogram.SLOTS))]),
    );
    this.#activeSeconds = allocate(1);
    this.#sampledAt = allocate(1);
  }

  /** Looks at the thread that calls this. @param also done each time. @returns what ends that. */
  monitor(onSample?: (now: number) => void): () => void {
    // an observer of performance entries takes a fifth of a millisecond for each collection, and this next to nothing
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
      onSample?.(now);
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
      const kind = KINDS.find((candidate) =>
        (GC_TYPES[candidate] as readonly string[]).includes(gcType),
      );
      this.collections.get(kind ?? 'minor')?.add(cost / 1000);
    }
  }

  /** False of a thread that there is not. */
  get isMonitored(): boolean {
    return this.delays.count > 0;
  }

  /** For how long the thread has not come round to its timers. */
  get stalledSeconds(): number {
    return this.isMonitored ? monotonicSeconds() - (this.#sampledAt[0] as number) : 0;
  }

  get activeSeconds(): number {
    return this.#activeSeconds[0] as number;
  }
}

/** The same in all threads, whose `performance` begins at other moments. */
function monotonicSeconds(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds + nanoseconds / 1e9;
}
