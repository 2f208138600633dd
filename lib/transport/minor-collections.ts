import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { totalLength } from './retained-bytes.ts';

/**
 * V8 starts a full collection after about 40 MB of buffers, and a leader allocates three times as
 * much as it receives.
 */
const RECEIVED_BYTES_PER_COLLECTION = 4 << 20;

let isEnabled = false;
let receivedBytes = 0;
let gc: NodeJS.GCFunction | undefined;

/**
 * Frees received messages with minor garbage collections. Large messages take almost no space on the
 * heap, so V8 would let them accumulate until it needs a full collection, which costs about twenty
 * times as much. This sets a V8 flag, so it is only for a process that runs nothing but a node.
 */
export function enableMinorCollections(): void {
  isEnabled = true;
}

/** Counts a received message, and collects garbage if that is due. */
export function countReceived(frames: readonly Uint8Array[]): void {
  if (!isEnabled) return;
  receivedBytes += totalLength(frames);
  if (receivedBytes < RECEIVED_BYTES_PER_COLLECTION) return;
  receivedBytes = 0;
  collectGarbage('minor');
}

/** Runs a collection now. This sets a V8 flag, like `enableMinorCollections`. */
export function collectGarbage(type: 'minor' | 'major'): void {
  gc ??= exposeCollector();
  gc({ type });
}

/** V8 adds `gc` only to the contexts that are created while the flag is set. */
function exposeCollector(): NodeJS.GCFunction {
  setFlagsFromString('--expose-gc');
  return runInNewContext('gc');
}
