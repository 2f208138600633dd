import { isMainThread } from 'node:worker_threads';
import { ConfigError } from '../../lib/util/errors.ts';

/**
 * Rejects a call that would run a node on a worker thread. Call this before the node's modules are imported,
 * because their addons abort the process if the thread ends at the wrong moment.
 */
export function checkMainThread(call: string): void {
  if (isMainThread) return;
  throw new ConfigError([
    `${call} runs a node on the calling thread, and the end of a worker thread with a node would abort ` +
      'the process. Call it on the main thread or in a child process, and use connect or startNode in ' +
      'worker threads. In tests, use --pool=forks with Vitest, or workerThreads: false with AVA',
  ]);
}
