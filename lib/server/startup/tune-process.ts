import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { enableMinorCollections } from '../../transport/minor-collections.ts';
import { adaptHeapGrowth } from './heap-growth.ts';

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
