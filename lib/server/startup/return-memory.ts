import { setTimeout } from 'node:timers/promises';
import { requestCollection } from '../../transport/collection-trigger.ts';
import { withoutWarnings } from '../../util/without-warnings.ts';

/** The resident size of an idle node. It is not measured, because a node may be busy from its start. */
const IDLE_BYTES = 96 << 20;
const GROWTH_BYTES = 32 << 20;
/** The pause between two clean-ups. Memory is checked at the shortest one. */
const PAUSE_MS = { min: 5000, max: 320_000 };
/** The time for an incremental collection to finish, and for its buffers to be freed. */
const COLLECTION_MS = 1000;

const sleep = (ms: number): Promise<void> => setTimeout(ms, undefined, { ref: false });

/**
 * Calls `cleanUp` when the process has grown by 32 MiB, and again after pauses that double. V8
 * collects only when more is allocated, so the garbage of a burst would otherwise stay. The repeats
 * find what was still in use, such as the replies to a client that has stopped reading.
 */
export async function cleanUpAfterGrowth(
  cleanUp: () => unknown,
  readBytes: () => number = process.memoryUsage.rss,
  wait = sleep,
): Promise<never> {
  let [level, pauseMs, waitedMs] = [IDLE_BYTES, Number.POSITIVE_INFINITY, 0];
  for (;;) {
    await wait(PAUSE_MS.min);
    waitedMs += PAUSE_MS.min;
    if (readBytes() >= level + GROWTH_BYTES) pauseMs = PAUSE_MS.min;
    else if (waitedMs >= pauseMs) pauseMs = Math.min(2 * pauseMs, PAUSE_MS.max);
    else continue;
    await cleanUp();
    [level, waitedMs] = [readBytes(), 0];
  }
}

let trim: (() => unknown) | undefined;

/** Collects this thread's garbage, and returns the free memory of the process to the system. */
export async function returnMemory(): Promise<void> {
  requestCollection();
  await sleep(COLLECTION_MS);
  trim ??= findTrim();
  trim();
}

/** glibc keeps the free pages below any block that is in use, until `malloc_trim` is called. */
function findTrim(): () => unknown {
  try {
    const ffi = withoutWarnings(() => process.getBuiltinModule('node:ffi'));
    const { functions } = ffi.dlopen(null, { malloc_trim: { arguments: ['u64'], return: 'i32' } });
    return functions.malloc_trim.bind(null, 0n);
  } catch {
    // Other allocators have no such function, and Node.js may lack or deny `node:ffi`.
    return () => {};
  }
}
