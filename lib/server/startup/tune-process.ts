import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';

/** The code that loads and starts a node runs only once, so optimizing it would waste time. */
const STARTUP_MS = 5000;

/**
 * Tunes a process that only runs a node. Call it before the node's modules are imported. An
 * application that runs a node on its own thread keeps its own settings.
 */
export function tuneProcess(): void {
  // By default V8 runs a full collection for every 8 MB of messages, which under load is a 20 ms
  // pause twice a second.
  setFlagsFromString('--heap-growing-percent=200');
  // So little survives a minor collection that waking helper threads costs more than the work.
  setFlagsFromString('--no-parallel-scavenge');
  setTimeout(optimizeSooner, STARTUP_MS).unref();
  preloadRxjsBundle();
}

/**
 * Most of a node's functions are short and run once per turn. The V8 of Node.js 20 optimizes a function
 * by the amount of bytecode that it has run, which grows slowly with few clients. Later versions count
 * calls instead, and do not have this flag.
 */
function optimizeSooner(): void {
  if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=8000');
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
