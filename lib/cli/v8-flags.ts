import { setFlagsFromString } from 'node:v8';

/**
 * Tunes V8 for a process that only runs a node. An application that embeds a node keeps its own
 * settings; docs/performance.md lists these for it.
 */

/** Call it before the node starts. */
export function tuneGarbageCollector(): void {
  // By default V8 runs a full collection for every 8 MB of messages, which under load is a 20 ms
  // pause twice a second.
  setFlagsFromString('--heap-growing-percent=200');
  // So little survives a minor collection that waking helper threads costs more than the work.
  setFlagsFromString('--no-parallel-scavenge');
}

/**
 * Makes V8 optimize code after fewer calls. Most functions run once per turn, so by default they stay
 * unoptimized for minutes under load. Call it after startup, whose code is not worth optimizing.
 */
export function optimizeSooner(): void {
  // Later versions of V8 do not have this flag, and have a mid-tier compiler instead.
  if (process.versions.v8.startsWith('11.')) setFlagsFromString('--interrupt-budget=4000');
}
