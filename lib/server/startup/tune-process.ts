import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { enableMinorCollections } from '../../transport/minor-collections.ts';

const TUNE_AFTER_MS = 2000;

/**
 * Tunes a process that only runs a node. Call it before the node's modules are imported. An
 * application that runs a node on its own thread keeps its own settings.
 */
export function tuneProcess(): void {
  // Node.js discards the precompiled code of its own modules unless every V8 flag has its default,
  // so the flags wait until the node has loaded. The heap has already read this one.
  setFlagsFromString('--max-semi-space-size=0');
  setTimeout(tuneCollector, TUNE_AFTER_MS).unref();
  preloadRxjsBundle();
}

function tuneCollector(): void {
  // By default V8 runs a full collection for every 8 MB of messages, which under load is a 20 ms
  // pause twice a second.
  adaptHeapGrowth();
  // So little survives a minor collection that waking helper threads costs more than the work.
  setFlagsFromString('--no-parallel-scavenge');
  enableMinorCollections();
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
const GROWTH = { quiet: 100, busy: 200 } as const;
/** V8 shrinks an idle heap with up to three collections in a row, which must not count as load. */
const INTERVALS = 3;
/** The mean intervals at which the growth changes. The gap exceeds the effect of a change. */
const INTERVAL_MS = { busyBelow: 1000, quietAbove: 3000 } as const;

/**
 * Chooses the growth of the heap from the frequency of full collections. Each one is a pause of about
 * 20 ms, so a busy node spends memory to make them rarer, and a quiet node does not.
 */
export class HeapGrowth {
  percent: number = GROWTH.quiet;
  readonly #collectedAt: number[] = [];

  onCollected(now: number): void {
    if (this.#collectedAt.push(now) <= INTERVALS) return;
    const intervalMs = (now - (this.#collectedAt.shift() as number)) / INTERVALS;
    if (intervalMs < INTERVAL_MS.busyBelow) this.percent = GROWTH.busy;
    else if (intervalMs > INTERVAL_MS.quietAbove) this.percent = GROWTH.quiet;
  }
}

/** Reports full collections. Only those free a registered object, so minor ones cost nothing here. */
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
    COLLECTIONS.register({}, onCollected);
  };
  apply();
  COLLECTIONS.register({}, onCollected);
}
