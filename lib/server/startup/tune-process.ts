import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { cleanUpAfterGrowth, returnMemory } from './return-memory.ts';

const TUNE_AFTER_MS = 2000;

/** One live slice retains a whole block of the buffer pool, which has 64 KiB by default. */
const BUFFER_POOL_BYTES = 8192;

/**
 * Tunes a process that only runs a node. Call it before the node's modules are imported. An
 * application that runs a node on its own thread keeps its own settings.
 */
export function tuneProcess(): void {
  Buffer.poolSize = BUFFER_POOL_BYTES;
  // V8 rejects precompiled code once these flags have changed, so they wait until the node has loaded.
  setTimeout(tuneCollector, TUNE_AFTER_MS).unref();
  preloadRxjsBundle();
}

function tuneCollector(): void {
  adaptHeapGrowth();
  // Between two requests, no object has the shapes that the hot functions were compiled for. V8 would
  // drop those shapes after two full collections, and with them the compiled code.
  setFlagsFromString('--retain-maps-for-n-gc=1000000');
  // The limit that V8 chose during the start lasts until the next full collection, and would let
  // the heap grow fourfold. V8 adds `gc` only to the contexts that are created while its flag is set.
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')({ type: 'major' });
  void cleanUpAfterGrowth(returnMemory);
}

/**
 * Substitutes the single-file RxJS bundle for its 220 modules, which take about 100 ms to load on
 * every start.
 */
function preloadRxjsBundle(): void {
  const require = createRequire(import.meta.url);
  const entryPoint = require.resolve('rxjs');
  const bundle = join(dirname(entryPoint), '../bundles/rxjs.umd.js');
  if (!existsSync(bundle)) return;
  require(bundle);
  require.cache[entryPoint] = require.cache[bundle];
}

/**
 * How much the heap and its buffers may grow between full collections, in percent. The allocator
 * rarely returns memory, so a process keeps the size that it had just before a collection.
 */
const GROWTH = { min: 50, max: 200 } as const;
/** V8 shrinks an idle heap with up to three collections in a row, which must not count as load. */
const INTERVALS = 3;
/** The mean intervals at which the growth doubles or halves. A pause between two bursts is not quiet. */
const INTERVAL_MS = { busyBelow: 750, quietAbove: 20_000 } as const;

/**
 * Chooses the growth of the heap from the frequency of full collections. Each one is a pause of about
 * 20 ms, so a busy node spends memory to make them rarer, and a quiet node does not.
 */
export class HeapGrowth {
  percent: number = GROWTH.min;
  readonly #collectedAt: number[] = [];

  onCollected(now: number): void {
    if (this.#collectedAt.push(now) <= INTERVALS) return;
    // Each decision takes new intervals, because the earlier ones had another growth.
    const intervalMs = (now - (this.#collectedAt.splice(0)[0] as number)) / INTERVALS;
    if (intervalMs < INTERVAL_MS.busyBelow) this.percent = Math.min(2 * this.percent, GROWTH.max);
    if (intervalMs > INTERVAL_MS.quietAbove) this.percent = Math.max(this.percent / 2, GROWTH.min);
  }
}

/** Reports full collections. V8 allocates symbols in the old generation, so no minor one frees them. */
const COLLECTIONS = new FinalizationRegistry<() => void>((onCollected) => onCollected());

/** Keeps V8's flag up to date. It is only for a process that runs nothing but a node. */
export function adaptHeapGrowth(
  setFlags: (flags: string) => void = setFlagsFromString,
  now = (): number => performance.now(),
): void {
  const growth = new HeapGrowth();
  const apply = (): void => setFlags(`--heap-growing-percent=${growth.percent}`);
  const onCollected = (): void => {
    const { percent } = growth;
    growth.onCollected(now());
    if (growth.percent !== percent) apply();
    COLLECTIONS.register(Symbol(), onCollected);
  };
  apply();
  COLLECTIONS.register(Symbol(), onCollected);
}
