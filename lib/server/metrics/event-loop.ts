import { GCProfiler, type GCProfilerResult } from 'node:v8';
import { Durations } from '../../util/metrics.ts';

/** How often the event loop is looked at, in ms: seldom, so that a node with nothing to do sleeps. */
const LOOK_MS = 200;

/** After so many looks garbage collections are counted: until then V8 keeps 3 KB of each. */
const LOOKS = 5;

/** Kinds of collections, and what V8 calls them. */
const COLLECTIONS = {
  minor: ['Scavenge', 'MinorMarkCompact', 'MinorMarkSweep'],
  major: ['MarkSweepCompact'],
  incremental: ['IncrementalMarking'],
  weakcb: ['ProcessWeakCallbacks'],
} as const;
type Collection = keyof typeof COLLECTIONS;
const KINDS = Object.keys(COLLECTIONS) as readonly Collection[];

/** How busy one thread is: its event loop, and its garbage. */
export class LoopCounts {
  static readonly PLACES = (1 + KINDS.length) * Durations.PLACES + 2;
  /** By how much timers were late. */
  readonly delays: Durations;
  readonly collections: ReadonlyMap<Collection, Durations>;
  readonly #activeSeconds: Float64Array;
  readonly #lookedAt: Float64Array;

  constructor(take: (places: number) => Float64Array) {
    this.delays = new Durations(take(Durations.PLACES));
    this.collections = new Map(KINDS.map((kind) => [kind, new Durations(take(Durations.PLACES))]));
    this.#activeSeconds = take(1);
    this.#lookedAt = take(1);
  }

  /** Looks at the thread that calls this. @param also done each time. @returns what ends that. */
  watch(also?: (now: number) => void): () => void {
    // an observer of performance entries takes a fifth of a millisecond for each collection, and this next to nothing
    let profiler = new GCProfiler();
    profiler.start();
    let looks = 0;
    let due = performance.now() + LOOK_MS;
    const timer = setInterval(() => {
      const now = performance.now();
      this.delays.add(Math.max(0, now - due));
      this.#activeSeconds[0] = performance.eventLoopUtilization().active / 1000;
      this.#lookedAt[0] = secondsOfProcess();
      due = now + LOOK_MS;
      also?.(now);
      looks += 1;
      if (looks % LOOKS !== 0) return;
      this.#collected(profiler.stop());
      profiler = new GCProfiler();
      profiler.start();
    }, LOOK_MS).unref();
    return () => {
      clearInterval(timer);
      profiler.stop();
    };
  }

  #collected({ statistics }: GCProfilerResult): void {
    for (const { gcType, cost } of statistics) {
      const kind = KINDS.find((one) => (COLLECTIONS[one] as readonly string[]).includes(gcType));
      this.collections.get(kind ?? 'minor')?.add(cost / 1000);
    }
  }

  /** False of a thread that there is not. */
  get isWatched(): boolean {
    return this.delays.count > 0;
  }

  /** For how long the thread has not come round to its timers. */
  get stillSeconds(): number {
    return this.isWatched ? secondsOfProcess() - (this.#lookedAt[0] as number) : 0;
  }

  get activeSeconds(): number {
    return this.#activeSeconds[0] as number;
  }
}

/** The same in all threads, whose `performance` begins at other moments. */
function secondsOfProcess(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds + nanoseconds / 1e9;
}
