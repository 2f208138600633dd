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
