import { execFileSync } from 'node:child_process';
import { openSync, read, unlinkSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Prng } from '../../../../lib/sim/prng.ts';
import { logEvent } from './protocol.ts';

const BLOCK_MS_MIN = 200;
const BLOCK_MS_MAX = 5000;
/** The range of the pause between two blocks, in which the host renews its leases and works. */
const REST_MS = [1000, 5000] as const;
/** The time for reading the events that the node sent during a block. */
const CATCH_UP_MS = 100;
const POOL_THREADS = Number(process.env['UV_THREADPOOL_SIZE'] ?? 4);

/**
 * Returns a function that occupies every thread of the pool for a time, as password hashes would.
 * The threads read from an empty FIFO, which takes no CPU time.
 */
function createPoolFiller(directory: string): (ms: number) => Promise<void> {
  const path = join(directory, `host-${process.pid}.fifo`);
  execFileSync('mkfifo', [path]);
  const fifo = openSync(path, 'r+');
  unlinkSync(path);
  const release = (): void => void writeSync(fifo, Buffer.alloc(POOL_THREADS));
  // An exiting process waits for the threads of its pool.
  process.on('exit', release);
  return async (ms) => {
    for (let i = 0; i < POOL_THREADS; i++) read(fifo, Buffer.alloc(1), 0, 1, null, () => {});
    await sleep(ms);
    release();
  };
}

async function blockEventLoop(ms: number): Promise<void> {
  logEvent('host.blocking', { ms });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  await sleep(CATCH_UP_MS);
  logEvent('host.resumed');
}

/** Blocks the event loop, the thread pool or both at random times, until `signal` aborts. */
export async function blockRepeatedly(
  directory: string,
  random: Prng,
  signal: AbortSignal,
): Promise<void> {
  const fillPool = createPoolFiller(directory);
  while (await sleep(random.between(...REST_MS), true, { signal }).catch(() => false)) {
    // The longest block is the most likely, because it is as long as the default request timeout.
    const ms = random.happens(0.25) ? BLOCK_MS_MAX : random.integer(BLOCK_MS_MIN, BLOCK_MS_MAX);
    const target = random.pick(['loop', 'loop', 'pool', 'both']);
    await Promise.all([target !== 'loop' && fillPool(ms), target !== 'pool' && blockEventLoop(ms)]);
  }
}
